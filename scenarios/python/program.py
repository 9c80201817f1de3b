"""How a program ends that has used the SDK."""

import os
import sys
import traceback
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
    except Exception:  # noqa: BLE001 - the traceback is printed, and the exit code is 1
        traceback.print_exc()
        verdict = 1
    if isinstance(verdict, str):
        print(verdict, file=sys.stderr)
        verdict = 1
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(verdict or 0)
