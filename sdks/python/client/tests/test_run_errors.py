"""Goal: a rebuilt error gives the results of the original, or none. Method: store errors as JSON, and compare."""

from __future__ import annotations

import enum
import json
from datetime import date
from decimal import Decimal
from urllib.error import URLError

import pydantic
import pytest

from agentstate.runs._stored_errors import Rebuilder, stored_error


class Reason(enum.Enum):
    NO_FUNDS = 1


class Code(enum.IntEnum):
    DECLINED = 51


class Response:
    text = "no"

    def __bool__(self):
        return False


class Refused(Exception):
    def __str__(self):
        return self.response.text


def rebuilt(error, classes=()):
    return Rebuilder(classes, NotImplementedError).error(json.loads(json.dumps(stored_error(error))))


@pytest.mark.parametrize("value", [Reason.NO_FUNDS, Code.DECLINED, Decimal("1.10"), date.max, b"\xff", (1, {"a"})])
def test_a_value_keeps_its_type(value):
    error = ValueError(value)
    error.value = value
    assert repr([rebuilt(error).value, *rebuilt(error).args]) == repr([value, value])


def test_a_wrapped_error_keeps_its_class():
    assert type(rebuilt(URLError(ConnectionRefusedError())).reason) is ConnectionRefusedError


@pytest.mark.parametrize("is_hidden", [True, False])
def test_a_validation_error_keeps_its_message_and_stores_no_hidden_input(is_hidden):
    with pytest.raises(pydantic.ValidationError) as raised:
        pydantic.TypeAdapter(int, config={"hide_input_in_errors": is_hidden}).validate_python("forty")
    assert str(rebuilt(raised.value)) == str(raised.value)
    assert ("forty" in json.dumps(stored_error(raised.value))) is not is_hidden


def test_an_attribute_that_was_not_stored_has_its_class_and_truth_but_refuses_a_comparison():
    error = Refused()
    error.response = Response()
    again = rebuilt(error)
    assert (str(again), isinstance(again.response, Response), bool(again.response)) == ("no", True, False)
    assert isinstance(rebuilt(error), Refused)
    with pytest.raises(NotImplementedError, match="response"):
        assert again.response == "no"


def test_the_option_selects_among_classes_with_one_name():
    earlier, current = (type("Local", (Exception,), {}) for _ in range(2))
    assert rebuilt(earlier()) is None
    assert type(rebuilt(earlier(), [current])) is current
