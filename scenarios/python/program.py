"""How a program ends that has used the SDK."""

import os
import sys
from collections.abc import Callable
from typing import NoReturn


def run_and_exit(main: Callable[[], int | None]) -> NoReturn:
    """Exits with what `main` returns or gives to `sys.exit`, without taking the interpreter down.

    The SDK's native threads outlive its clients and workers. One that calls into an interpreter which is being taken down ends the
    process with a segmentation fault, whatever the verdict was.
    """
    try:
        verdict = main()
    except SystemExit as ended:
        verdict = ended.code
    if isinstance(verdict, str):
        print(verdict, file=sys.stderr)
        verdict = 1
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(verdict or 0)
