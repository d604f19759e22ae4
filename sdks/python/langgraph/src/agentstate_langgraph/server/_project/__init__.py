"""A LangGraph project: its ``langgraph.json``, and the code that this names."""
