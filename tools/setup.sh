#!/bin/bash
# `setup.sh PURPOSE` quietly installs the missing libraries of the build, and the missing packages for that purpose:
#   build        nothing more
#   tutorial     the clients that the README and the tutorial use, and PostgreSQL
#   tests        those clients, and the servers and tools that tests and measurements start; this is the default
#   python       what a virtual environment needs
#   clients      the client libraries of `make clients`
#   apps         the frameworks of `make apps`
#   applications the applications of `make applications`, and what their hosts need
#   frameworks   Django, Rails, and the connection pools of Python and Java
#   systemd      a guest that runs systemd and an NFS server
#   figures      the peers and load generators of `make figures`
#   package      the packaging tools
set -euo pipefail
missing=()
root=()
[ "$(id -u)" -eq 0 ] || root=(sudo)
system=$(. /etc/os-release && echo "$ID ${VERSION_ID:-}")
need() {
  for package; do
    [ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
}
# Each argument is PROGRAM:PACKAGE.
need_programs() {
  for pair; do
    PATH=$PATH:/usr/sbin:/sbin command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}")
  done
}
need_postgres() {
  compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || missing+=(postgresql)
}
# Installs the package $3 of conda-forge in .build/$1, unless the program $2 is there already.
need_conda() {
  local folder
  folder=$(realpath -m "$(dirname "$0")/../.build/$1")
  [ -x "$folder/bin/$2" ] || micromamba create -qy -p "$folder" -c conda-forge "$3" >/dev/null 2>&1
}
tutorial_programs=(redis-cli:redis-tools psql:postgresql-client curl:curl openssl:openssl)
# Headers and archives that are linked in.
for pair in openssl/evp.h:libssl-dev lua5.1/lua.h:liblua5.1-0-dev lua5.1/lua-cjson.h:lua-cjson-dev \
  sqlite3.h:libsqlite3-dev pcre2.h:libpcre2-dev protobuf-c/protobuf-c.h:libprotobuf-c-dev \
  utf8proc.h:libutf8proc-dev; do
  compgen -G "/usr/include/${pair%%:*}" >/dev/null || missing+=("${pair##*:}")
done
if ! grep -qs 'define PG_MAJORVERSION "15"' /usr/include/pg_query.h /usr/local/include/pg_query.h; then
  case $system in
    "debian 12") missing+=(libpg-query-dev) ;;
    "debian 13" | "ubuntu 24.04")
      echo "installing and holding Debian 12's libpg-query-dev"
      "${root[@]}" env DEBIAN_MIRROR="${DEBIAN_MIRROR:-}" "$(dirname "$0")/parser.sh" >/dev/null
      ;;
    *)
      echo "setup: $system lacks libpg_query 15 (exactly that version)${missing[*]:+, and ${missing[*]}}." >&2
      echo "setup: install headers and static libraries by hand, or build on Debian 12, Debian 13 or Ubuntu 24.04" >&2
      exit 1
      ;;
  esac
fi
if [ "$system" = "debian 13" ]; then
  # Its libcrypto needs them; see Package.swift.
  [ -e /usr/include/zstd.h ] && [ -e /usr/include/zlib.h ] || missing+=(libzstd-dev zlib1g-dev)
fi
if [ "${1:-}" = python ]; then
  python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3 python3-venv)
elif [ "${1:-}" = package ]; then
  command -v dpkg-shlibdeps >/dev/null || missing+=(dpkg-dev)
  command -v python3 >/dev/null || missing+=(python3)
elif [ "${1:-}" = clients ]; then
  need python3-venv ruby-redis ruby-sidekiq php-cli php-redis golang-go golang-gopkg-redis.v5-dev haproxy nodejs \
    node-redis iproute2 nftables
elif [ "${1:-}" = apps ]; then
  need python3-venv ruby-sidekiq ruby-railties php-cli php-redis php-illuminate-{cache,queue,redis}
elif [ "${1:-}" = applications ]; then
  need python3-venv mediawiki php-cli php-pgsql php-redis redmine redmine-pgsql ruby-redis puma
  need_programs git:git ip:iproute2 nft:nftables keepalived:keepalived openssl:openssl
  need_postgres
  if printf '%s\n' "${missing[@]}" | grep -qx redmine; then
    # Otherwise the package creates a database in the system's PostgreSQL.
    echo 'redmine redmine/instances/default/dbconfig-install boolean false' | "${root[@]}" debconf-set-selections
  fi
  if ! need_conda applications/gitea gitea gitea=1.25; then
    echo "setup: could not install Gitea from conda-forge, which needs micromamba" >&2
    exit 1
  fi
elif [ "${1:-}" = frameworks ]; then
  need python3-django python3-psycopg2 ruby-railties ruby-activerecord ruby-pg python3-psycopg \
    python3-psycopg-pool default-jdk-headless libhikaricp-java libpostgresql-jdbc-java
elif [ "${1:-}" = systemd ]; then
  need user-mode-linux systemd kmod nfs-kernel-server
elif [ "${1:-}" = figures ]; then
  need etcd-server patroni python3-etcd
  need_programs redis-server:redis-server haproxy:haproxy wrk:wrk git:git fusermount3:fuse3 ip:iproute2
  need_postgres
  if ! need_conda valkey valkey-server valkey-server=9.1 || ! need_conda seaweedfs weed seaweedfs=4.18; then
    echo "setup: could not install Valkey and SeaweedFS from conda-forge, which needs micromamba" >&2
    exit 1
  fi
elif [ "${1:-}" = tutorial ]; then
  need_programs "${tutorial_programs[@]}"
  need_postgres
elif [ "${1:-}" != build ]; then
  need_programs "${tutorial_programs[@]}" redis-server:redis-server stress-ng:stress-ng cc:gcc ip:iproute2 nft:nftables \
    sqlite3:sqlite3 fusermount3:fuse3 git:git xz:xz-utils chromium-headless-shell:chromium-headless-shell \
    promtool:prometheus haproxy:haproxy pgrep:procps dpkg-shlibdeps:dpkg-dev keepalived:keepalived
  need_postgres
  # They read what `kintsugi connect` prints.
  need ruby-activerecord ruby-pg
  # The system's own Python: the client library comes as a package for that one.
  /usr/bin/python3 -c 'import redis' 2>/dev/null || missing+=(python3 python3-redis)
  # Debian's Valkey is too old for the commands that are compared with it. Those tests are skipped without one.
  if [ -z "${VALKEY_SERVER:-}" ]; then
    need_conda valkey valkey-server valkey-server=9.1 ||
      echo "setup: no valkey-server 9.1 from conda-forge (needs micromamba); name one with VALKEY_SERVER" >&2
  fi
fi
[ ${#missing[@]} -eq 0 ] && exit 0
echo "installing ${missing[*]}"
log=$(mktemp)
if ! { "${root[@]}" apt-get update && "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${missing[@]}"; } >"$log" 2>&1; then
  cat "$log" >&2
  echo "setup: could not install ${missing[*]}; install them by hand and try again" >&2
  exit 1
fi
rm -f "$log"
# Debian starts servers of its own; the tests start theirs.
for server in redis-server prometheus haproxy postgresql nfs-kernel-server patroni; do
  if printf '%s\n' "${missing[@]}" | grep -qx $server; then
    "${root[@]}" service $server stop >/dev/null 2>&1 || true
  fi
done
if printf '%s\n' "${missing[@]}" | grep -qx mediawiki; then
  "${root[@]}" service apache2 stop >/dev/null 2>&1 || true
fi
if printf '%s\n' "${missing[@]}" | grep -qx etcd-server; then
  "${root[@]}" service etcd stop >/dev/null 2>&1 || true
fi
