"""The refusals of the API."""

from starlette.exceptions import HTTPException


def not_found(subject: str, id: str) -> HTTPException:
    """Also for a resource of another user."""
    return HTTPException(404, f"{subject} {id} was not found")


def conflict(problem: str) -> HTTPException:
    return HTTPException(409, problem)


def invalid(problem: str) -> HTTPException:
    return HTTPException(422, problem)


def unsupported(subject: str) -> HTTPException:
    return HTTPException(501, f"AgentState's LangGraph server doesn't support {subject}")
