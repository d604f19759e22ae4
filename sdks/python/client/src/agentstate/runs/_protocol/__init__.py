"""The requests of callers and workers to the server."""
