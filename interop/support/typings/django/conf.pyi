"""Type stubs for `django.conf`."""

class settings:
    configured: bool
    @staticmethod
    def configure(**options: object) -> None: ...
