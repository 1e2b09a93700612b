"""Unchanged applications on three hosts, under faults. `make applications` runs them."""
