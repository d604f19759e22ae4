"""The events that a handler emits, and those that a replay must not repeat."""
