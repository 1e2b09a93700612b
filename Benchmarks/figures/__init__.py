"""`make figures`: measures the main rows of the manual in one run, each beside its peer, and writes them into its pages."""
