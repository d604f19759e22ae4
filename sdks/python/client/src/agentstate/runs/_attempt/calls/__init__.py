"""The effects and waits of a handler."""
