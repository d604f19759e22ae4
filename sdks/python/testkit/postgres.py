"""Runs a temporary PostgreSQL server with its default settings."""

import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from glob import glob
from tempfile import TemporaryDirectory

PG_CTL = max(glob("/usr/lib/postgresql/*/bin/pg_ctl"), default=None) or shutil.which("pg_ctl")


@contextmanager
def postgres(tcp: bool = False) -> Iterator[str]:
    """Yields the connection string. Without ``tcp``, the server needs no free port."""
    # PostgreSQL refuses to run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with TemporaryDirectory(dir="/tmp") as folder:

        def control(*arguments: str) -> None:
            command = [str(PG_CTL), "--silent", "--timeout=240", f"--pgdata={folder}", *arguments]
            subprocess.run(command, user=user, cwd="/", env={"LC_ALL": "C"}, check=True)

        if user:
            shutil.chown(folder, user)
        control("init", "-o", "--no-sync --auth=trust --username=postgres --encoding=UTF8")
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        host = "127.0.0.1" if tcp else ""
        control("start", f"--log={folder}/log", "-o", f"-h '{host}' -p {port} -k {folder}")
        try:
            yield f"host={host or folder} port={port} user=postgres"
        finally:
            control("stop", "--mode=immediate")
