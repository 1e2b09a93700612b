#!/bin/bash
# Lints every Python file but those in exempt.txt, which are older than these checks, and type-checks those that are not tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
bin=.build/python/bin
mapfile -t files < <(git ls-files '*.py' | grep -vxFf tools/python/exempt.txt)
mapfile -t sources < <(printf '%s\n' "${files[@]}" | grep -v '^Tests/')
$bin/ruff check --quiet "${files[@]}"
$bin/ruff format --quiet --diff "${files[@]}"
$bin/mypy --no-error-summary "${sources[@]}"
