#!/bin/bash
# Installs and holds Debian 12's libpg-query-dev, as root. The SQL translator is written for PostgreSQL 15's grammar, and
# later distributions have only newer ones. DEBIAN_MIRROR is the URL of a Debian archive; on Debian it defaults to apt's.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
if [ -z "$mirror" ]; then
  echo "setup: libpg_query 15 comes from Debian 12: set DEBIAN_MIRROR to the URL of a Debian mirror, and try again" >&2
  exit 1
fi
apt-get install -qq --no-install-recommends debian-archive-keyring

# With lists of its own, so that nothing else can come from that release.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial
chown _apt .
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror bookworm main" > sources.list
bookworm=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=/dev/null
  -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work")
"${bookworm[@]}" update
"${bookworm[@]}" download libpg-query-dev/bookworm libpg-query1504.0/bookworm
apt-get install -qq --no-install-recommends --allow-downgrades ./*.deb
apt-mark hold libpg-query-dev
