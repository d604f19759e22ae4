"""Support for released programs and workers. docs/reference/runs.md names each fallback."""
