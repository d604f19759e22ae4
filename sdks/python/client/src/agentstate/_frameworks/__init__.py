"""The parts that all handlers of frameworks share."""
