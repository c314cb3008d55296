"""Makes programs that were written for plain text use kazoo over TLS."""

import functools
import importlib
import ssl

from kazoo.client import KazooClient


def load_no_certificates(_context: ssl.SSLContext, _purpose: ssl.Purpose) -> None:
    """Replaces the loading of the system's CA certificates, which kazoo repeats for each connection attempt.

    That takes tens of milliseconds. kazoo's TestEventletClient leaves about 50 clients running, and their attempts
    would delay whichever test comes next by seconds.
    """


def use_tls_in_all_clients() -> None:
    """Changes the defaults of KazooClient. The servers' certificates are made for one run, and not verified."""
    with_tls = functools.partialmethod(KazooClient.__init__, use_ssl=True, verify_certs=False)
    setattr(KazooClient, "__init__", with_tls)  # noqa: B010 - a type checker rejects the assignment
    setattr(ssl.SSLContext, "load_default_certs", load_no_certificates)  # noqa: B010 - as above
    utilities = vars(importlib.import_module("kazoo.handlers.utils"))
    connect = utilities["create_tcp_connection"]

    def connect_without_wrong_name(*arguments: object, **options: object) -> object:
        """For a four-letter word, kazoo passes the port as the host name, which fails with TLS."""
        if isinstance(options.get("hostname"), int):
            del options["hostname"]
        return connect(*arguments, **options)

    utilities["create_tcp_connection"] = connect_without_wrong_name
