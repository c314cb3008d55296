"""Type stubs for the parts of kazoo that tests/interop/tours/kazoo uses. kazoo has none of its own."""
