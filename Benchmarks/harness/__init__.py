"""Typed building blocks for scripts that run real nodes: `nodes` starts them, and `spaces` reads and writes."""
