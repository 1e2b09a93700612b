"""Compares the embedded database with PostgreSQL. `Tests/Python/Dialect` uses it."""
