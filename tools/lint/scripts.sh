#!/usr/bin/env bash
# Lints Python with ruff, or shell with shellcheck: `tools/lint/scripts.sh python|shell`.
#
# unlinted.txt lists the files that are older than these checks and the one for .mjs and .cjs. Never add to it.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Prints the files with this extension, or without one and with this interpreter, including those not committed yet.
files() {
  local extension=$1 interpreter=$2 file
  # Only the first lines of bin/agentstate are shell.
  git ls-files --cached --others --exclude-standard ':!bin/agentstate' | grep -vxFf tools/lint/unlinted.txt | while read -r file; do
    if [ ! -f "$file" ] || [ -L "$file" ]; then continue; fi
    case ${file##*/} in
      *."$extension") echo "$file" ;;
      *.*) ;;
      *) if grep -qsIE -m1 "^#!.*[/ ]$interpreter\b" "$file"; then echo "$file"; fi ;;
    esac
  done
}

case ${1:-} in
  python)
    sdks/python/client/check.sh install
    files py 'python3?' | xargs -r sdks/python/client/.venv/bin/ruff check --no-cache --config ruff.toml
    ;;
  shell) files sh '(ba)?sh' | xargs -r shellcheck --external-sources ;;
  *)
    echo "usage: $0 python|shell" >&2
    exit 2
    ;;
esac
