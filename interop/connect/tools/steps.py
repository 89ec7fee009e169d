"""How a tool's program reports to `check_tools.py`. Its only argument is the server's URL."""

import json
import sys
from collections.abc import Callable
from typing import Any

URL = sys.argv[1]


def step(name: str, action: Callable[..., Any], *arguments: Any) -> Any:
    """Prints the action's result or error. A value that JSON lacks is printed with its type."""
    try:
        result = action(*arguments)
        line = {"result": result}
    except Exception as error:  # noqa: BLE001 - the check reports it, and goes on with the next step
        result, line = None, {"error": f"{type(error).__name__}: {error}"}
    print("\nSTEP", json.dumps({"step": name, **line}, default=repr), flush=True)
    return result
