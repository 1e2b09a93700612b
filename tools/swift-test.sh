#!/bin/bash
# `swift test`, with its failures repeated at the end, where they can be found.
set -o pipefail
log=$(mktemp)
trap 'rm -f "$log"' EXIT
swift test "$@" 2>&1 | tee "$log" && exit
grep -a '^✘ .* recorded an issue' "$log" | head -20 | cut -c-600
exit 1
