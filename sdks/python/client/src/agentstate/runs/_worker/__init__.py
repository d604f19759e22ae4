"""A worker: its claims, its watches, and its turn on each thread."""
