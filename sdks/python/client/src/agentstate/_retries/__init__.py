"""Selects the node for each attempt, and retries where that is safe."""
