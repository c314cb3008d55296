"""Type stubs for `django.http`."""

class Http404(Exception): ...

class HttpRequest:
    POST: dict[str, str]

class HttpResponse:
    status_code: int
    def __init__(self, status: int = 200) -> None: ...
