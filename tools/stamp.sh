#!/bin/bash
# stamp.sh BINARY: writes the checkout's commit into the binary, for `kintsugi --version`.
set -euo pipefail
commit=$(git describe --always --dirty --abbrev=12 2> /dev/null) || exit 0
trap 'rm -f "$1.commit" "$1.stamped"' EXIT
printf '%.63s' "$commit" > "$1.commit"
truncate --size 64 "$1.commit"
objcopy --update-section ".kintsugi_commit=$1.commit" "$1" "$1.stamped"
mv "$1.stamped" "$1"
