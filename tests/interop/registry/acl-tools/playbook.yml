- hosts: localhost
  gather_facts: false
  module_defaults:
    community.general.consul_acl_bootstrap:
      host: "{{ address }}"
    community.general.consul_policy: &common
      host: "{{ address }}"
      token: "{{ lookup('env', 'CONSUL_HTTP_TOKEN') }}"
      state: "{{ state }}"
      description: "May {{ access }} the shop's keys"
    community.general.consul_role: *common
    community.general.consul_token: *common
  tasks:
    - community.general.consul_acl_bootstrap:
    - community.general.consul_policy:
        name: shop
        rules: 'key_prefix "shop/" { policy = "{{ access }}" }'
    - community.general.consul_role:
        name: shops
        service_identities:
          - service_name: shop
    - community.general.consul_token:
        accessor_id: "{{ accessor }}"
        secret_id: "{{ secret }}"
        policies:
          - name: shop
        roles:
          - name: shops
        expiration_ttl: 1h
