"""Type stubs for `django.utils.connection`."""

class ConnectionProxy:
    alias: str
