"""Makes programs that were written for plain text use kazoo over TLS."""

import functools
import importlib

from kazoo.client import KazooClient


def use_tls_in_all_clients() -> None:
    """Changes the defaults of KazooClient. The servers' certificates are made for one run, and not verified."""
    with_tls = functools.partialmethod(KazooClient.__init__, use_ssl=True, verify_certs=False)
    setattr(KazooClient, "__init__", with_tls)  # noqa: B010 - a type checker rejects the assignment
    utilities = vars(importlib.import_module("kazoo.handlers.utils"))
    connect = utilities["create_tcp_connection"]

    def connect_without_wrong_name(*arguments: object, **options: object) -> object:
        """For a four-letter word, kazoo passes the port as the host name, which fails with TLS."""
        if isinstance(options.get("hostname"), int):
            del options["hostname"]
        return connect(*arguments, **options)

    utilities["create_tcp_connection"] = connect_without_wrong_name
