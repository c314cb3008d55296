terraform {
  backend "consul" {
    path = "state/shop"
  }
}

variable "access" {
  type = string
}

variable "services" {
  type = number
}

resource "consul_acl_policy" "shop" {
  name        = "shop"
  datacenters = ["dc1"]
  rules       = <<-RULES
    key_prefix "shop/" {
      policy = "${var.access}"
    }
  RULES
}

resource "consul_acl_role" "shops" {
  name     = "shops"
  policies = [consul_acl_policy.shop.id]

  service_identities {
    service_name = "shop"
  }
}

resource "consul_acl_token" "shop" {
  description = "The shop"
  roles       = [consul_acl_role.shops.name]
  local       = true
}

resource "consul_acl_token_policy_attachment" "anonymous" {
  token_id = "00000000-0000-0000-0000-000000000002"
  policy   = consul_acl_policy.shop.name
}

data "consul_acl_token_secret_id" "shop" {
  accessor_id = consul_acl_token.shop.id
}

resource "consul_node" "db" {
  name    = "db-host"
  address = "127.32.255.1"
  meta    = { external-node = "true" }
}

resource "consul_service" "db" {
  count = var.services

  name = "db"
  node = consul_node.db.name
  port = 5432
  tags = ["primary"]
  meta = { version = "17" }

  check {
    check_id                          = "service:db"
    name                              = "Health"
    notes                             = "Run by another program"
    status                            = "passing"
    http                              = "http://127.32.255.1/health"
    method                            = "PUT"
    tls_skip_verify                   = true
    interval                          = "1m30s"
    timeout                           = "1.5s"
    deregister_critical_service_after = "30s"

    header {
      name  = "X-Check"
      value = ["a", "b"]
    }
  }
}

resource "consul_keys" "settings" {
  key {
    path  = "settings/colour"
    value = "green"
    flags = 7
  }
}

resource "consul_key_prefix" "limits" {
  path_prefix = "limits/"
  subkeys     = { "a/b" = "1", "empty" = "" }
}

output "accessor" {
  value = consul_acl_token.shop.id
}

output "secret" {
  value     = data.consul_acl_token_secret_id.shop.secret_id
  sensitive = true
}

# Makes the state larger than any request may be.
output "padding" {
  value     = format("%3000000s", "x")
  sensitive = true
}
