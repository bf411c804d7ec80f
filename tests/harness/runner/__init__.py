"""The runner of the project's tests: its stages, their execution and their results."""
