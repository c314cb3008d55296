"""Runs the tests of the projects in python/examples: projects.py API POSTGRES MARIADB_SOCKET"""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys

import psycopg

EXAMPLES = pathlib.Path(__file__).parents[3] / "python/examples"
# The package is not installed, so pytest cannot find its entry point.
PYTEST = "pytest -q -p no:cacheprovider -p quorate.testing"
DJANGO = "django test --noinput --settings store.settings store.tests"


def main() -> None:
    postgres, socket = sys.argv[2:4]
    variables = {f"PG{name.upper()}": value for name, value in (pair.split("=") for pair in postgres.split())}
    environment = {**os.environ, **variables, "MYSQL_HOST": socket}
    with psycopg.connect(postgres, autocommit=True) as admin:
        for name in "orders_test_bank", "orders_test_shop":
            admin.execute(f"DROP DATABASE IF EXISTS {name}")
            admin.execute(f"CREATE DATABASE {name}")
    for project, command in ("django-project", DJANGO), ("django-project", PYTEST), ("fastapi-project", PYTEST):
        subprocess.run([sys.executable, "-m", *command.split()], cwd=EXAMPLES / project, env=environment, check=True)


if __name__ == "__main__":
    main()
