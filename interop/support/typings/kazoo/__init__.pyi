"""Types of kazoo, which has none of its own: the part that interop/tours/kazoo uses."""
