"""The bank's transfers in DTM's four modes. `dtm_accounts.py` is their service."""

from __future__ import annotations

import dataclasses
import http.client
import json
import random
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Sequence


def post(url: str, body: object) -> int:
    """Returns the status, or 0 without a response."""
    try:
        with urllib.request.urlopen(url, json.dumps(body).encode(), timeout=8) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        return error.code
    except (OSError, http.client.HTTPException):
        return 0


@dataclasses.dataclass(frozen=True)
class DtmCaller:
    """Sends each request to any of the servers. The methods return the outcome that the teller may report."""

    servers: Sequence[str]
    service: str
    gid: str
    mode: str

    def request(self, route: str, **fields: object) -> int:
        body = {"gid": self.gid, "trans_type": self.mode, "timeout_to_fail": 4, **fields}
        for server in random.sample(self.servers, len(self.servers)):
            if (status := post(f"{server}/api/dtmsvr/{route}", body)) in (200, 409, 425):
                return status
        return 0

    def saga(self, changes: Sequence[object]) -> str:
        steps = [{"action": self.service, "compensate": self.service}] * len(changes)
        custom, waits = json.dumps({"concurrent": random.random() < 0.5}), random.random() < 0.5
        payloads = [json.dumps(change) for change in changes]
        status = self.request("submit", steps=steps, payloads=payloads, custom_data=custom, wait_result=waits)
        return {200: "committed", 409: "aborted"}.get(status, "unknown") if waits else "unknown"

    def message(self, change: object, commit_locally: Callable[[], bool]) -> str:
        """After a failure, and sometimes after a commit, it leaves the rest to the check-back."""
        fields = {"steps": [{"action": self.service}], "payloads": [json.dumps(change)], "query_prepared": self.service}
        if self.request("prepare", **fields) != 200:
            return "aborted"
        if not commit_locally():
            return "unknown"
        if random.random() < 0.8:
            self.request("submit", **fields)
        return "committed"

    def branches(self, changes: Sequence[object]) -> str:
        """TCC or XA. Now and then it abandons the transaction."""
        if self.request("prepare") != 200:
            return "aborted"
        for number, change in enumerate(changes, 1):
            if not self._call_branch(f"{number:02}", change):
                if random.random() < 0.8:
                    self.request("abort")
                return "aborted"
        return {200: "committed", 409: "aborted"}.get(self.request("submit"), "unknown")

    def _call_branch(self, branch: str, change: object) -> bool:
        query = {"gid": self.gid, "trans_type": self.mode, "branch_id": branch, "op": "try"}
        if self.mode == "xa":
            query.update(op="action", servers=" ".join(self.servers), phase2_url=self.service)
        else:
            calls = {"confirm": self.service, "cancel": self.service, "data": json.dumps(change)}
            if self.request("registerBranch", branch_id=branch, **calls) != 200:
                return False
        return post(f"{self.service}?{urllib.parse.urlencode(query)}", change) == 200
