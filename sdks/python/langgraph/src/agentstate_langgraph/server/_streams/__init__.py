"""The record of a run's chunks, and its translations into the two stream protocols of LangGraph's clients."""
