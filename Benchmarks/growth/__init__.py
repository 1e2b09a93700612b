"""`make scale`: measures each kind of space at one size and at ten times that, to find steps that grow too fast."""
