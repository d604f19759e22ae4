"""Carriers deliver one attempt to one endpoint: on a channel, on a direct connection, or through httpx2."""
