"""One call of a handler, from its journal to the report of its end."""
