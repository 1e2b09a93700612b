"""A seeded fuzzer that sends valid requests to every client port of a real cluster."""
