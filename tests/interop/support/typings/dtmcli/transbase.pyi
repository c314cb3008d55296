class TransBase:
    wait_result: bool
    timeout_to_fail: int
