"""Compares the embedded database with PostgreSQL. `Tests/Dialect` uses it."""
