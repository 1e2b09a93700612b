#!/bin/bash
# Lints every Python file but those in exempt.txt, which are older than these checks, and type-checks those that are not tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
bin=.build/python/bin
# New files count before git tracks them, and deleted ones do not.
mapfile -t files < <(git ls-files --cached --others --exclude-standard '*.py' |
  grep -vxFf <(cat tools/python/exempt.txt; git ls-files --deleted))
mapfile -t sources < <(printf '%s\n' "${files[@]}" | grep -v '^Tests/')
$bin/ruff check --quiet "${files[@]}"
$bin/ruff format --quiet --diff "${files[@]}"
$bin/mypy --no-error-summary "${sources[@]}"
