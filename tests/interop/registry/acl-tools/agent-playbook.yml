# The modules take the agent's address and the token from the environment.
- hosts: localhost
  gather_facts: false
  tasks:
    - name: service
      community.general.consul_agent_service:
        state: "{{ state }}"
        name: shop
        id: shop-1
        address: "{{ address }}"
        service_port: "{{ port }}"
        tags: [v2, "{{ 'x' * 2000 }}"]
        meta:
          team: sales
        weights:
          passing: 5
    - name: ttl
      community.general.consul_agent_check:
        state: "{{ state }}"
        name: Shop's heartbeat
        id: heartbeat
        service_id: shop-1
        ttl: 10m
    - name: tcp
      community.general.consul_agent_check:
        state: "{{ state }}"
        name: port
        tcp: "{{ address }}:8500"
        interval: 1m
    - name: key
      community.general.consul_kv:
        state: "{{ state }}"
        key: shop/port
        value: "{{ port | string }}"
        flags: "7"
