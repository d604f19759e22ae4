"""Workers, which claim tasks and run a handler for each."""
