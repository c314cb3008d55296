"""Type stubs for `django.conf`."""

from quorate.tx import Coordinator

class settings:
    QUORATE_COORDINATOR: Coordinator
    QUORATE_DATABASES: dict[str, str]
    configured: bool
    @staticmethod
    def configure(**options: object) -> None: ...
