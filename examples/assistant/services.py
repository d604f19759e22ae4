"""The outside world. Replace these methods with calls of your model, mail and push providers."""

from __future__ import annotations


class Services:
    def complete(self, prompt: str) -> str:
        return f"OK. {prompt}"

    def notify(self, user: str, text: str, idempotency_key: str) -> None:
        print(f"to {user}: {text}")

    def mail(self, to: str, text: str, idempotency_key: str) -> None:
        print(f"mail to {to}: {text}")
