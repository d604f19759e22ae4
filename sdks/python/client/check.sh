#!/usr/bin/env bash
# Checks the Python SDK in a virtual environment, which is created if needed. Commands:
#   install     only create the environment
#   generate    write the synchronous client from the asynchronous one
#   types       check that it is current, and check the types, also those of the server's package
#   reference   write the reference into dist/reference/python
#   test        run the tests; further arguments go to pytest
#   package     build the wheel and test it in a new environment
#   on 3.12     the same with another Python version, exit code 77 if it is not installed
# Without a command, it checks the types and runs the tests. Requires Python 3.10 or newer with venv, and Node.
set -euo pipefail
cd "$(dirname "$0")"

# The tests wait for half of their time. The tests of one file share a node, so they stay in one process.
pytest_options=(--quiet --numprocesses 3 --dist loadfile)

installed=.venv/.installed
if ! cmp -s pyproject.toml "$installed"; then
  rm -rf .venv
  python3 -m venv .venv
  .venv/bin/pip install --quiet --disable-pip-version-check --editable '.[dev]'
  cp pyproject.toml "$installed"
fi

# Prints the path of a Python version from PATH or pyenv. Fails if it is not installed.
interpreter() {
  local full
  if "python$1" -c 'import ensurepip, venv' 2>/dev/null; then
    command -v "python$1"
  else
    full=$(pyenv latest "$1" 2>/dev/null) && echo "$(pyenv prefix "$full")/bin/python"
  fi
}

# Tests the wheel with only its declared dependencies, using the given interpreter.
test_package() {
  local python=$1 folder
  folder=$(mktemp -d)
  # shellcheck disable=SC2064
  trap "rm -rf '$folder'" EXIT
  .venv/bin/python -m build --quiet --wheel --no-isolation --outdir "$folder" .
  .venv/bin/uv venv --quiet --python "$(command -v "$python")" "$folder/venv"
  .venv/bin/uv pip install --quiet --python "$folder/venv" "$folder"/*.whl \
    'pytest>=9,<10' 'pytest-xdist>=3.6,<4' 'pyyaml>=6,<7' 'opentelemetry-sdk>=1.30,<2'
  "$folder/venv/bin/python" --version
  "$folder/venv/bin/pytest" "${pytest_options[@]}" -o 'pythonpath=tests ../testkit' -o cache_dir="$folder/cache" "${@:2}"
}

case "${1:-all}" in
  install) ;;
  generate) .venv/bin/python generate_sync.py ;;
  types)
    .venv/bin/python generate_sync.py --check
    .venv/bin/mypy
    .venv/bin/mypy --config-file ../server/pyproject.toml ../server/src
    ;;
  reference) .venv/bin/pdoc --output-directory ../../../dist/reference/python agentstate ;;
  test) .venv/bin/pytest "${pytest_options[@]}" "${@:2}" ;;
  package) test_package python3 "${@:2}" ;;
  on)
    version=${2:?missing version, for example 3.12}
    if python=$(interpreter "$version"); then
      test_package "$python" "${@:3}"
    else
      echo "Python $version with venv is not installed"
      exit 77
    fi
    ;;
  all) .venv/bin/python generate_sync.py --check && .venv/bin/mypy && .venv/bin/pytest "${pytest_options[@]}" ;;
  *)
    echo "usage: $0 [install | generate | types | reference | test | package | on VERSION] [pytest arguments]" >&2
    exit 2
    ;;
esac
