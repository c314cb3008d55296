"""Type stubs for `dtmcli`."""
