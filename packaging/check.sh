#!/bin/bash
# check.sh PACKAGE [SUITE]: lints the package, then installs, runs and purges it in a bare Debian. Needs root, lintian and
# debootstrap.
set -euo pipefail
lintian --allow-root --fail-on error "$1"
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
debootstrap --variant=minbase --include=adduser,systemd "${2:-bookworm}" "$root" > /dev/null
cp "$1" "$root/kintsugi.deb"
unshare --net --pid --fork --mount-proc="$root/proc" sh -ec 'ip link set lo up; exec chroot "$0" bash -exc "$1"' "$root" '
  dpkg --install /kintsugi.deb
  systemd-analyze verify --man=no kintsugi.service kintsugi-address.service kintsugi-proxy@shop.service
  test ! -e /usr/lib/postgresql
  runuser -u nobody -- kintsugi demo --kills 1

  # No systemd runs here, so setup stops before the service, whose command is run by hand.
  kintsugi init --tls --peers 127.0.0.1 --out /root/seed
  kintsugi setup --seed /root/seed 2>&1 | grep "systemd is not running"
  runuser -u kintsugi -- $(sed -n "s/^ExecStart=//p" /lib/systemd/system/kintsugi.service) > /root/ready &
  timeout 60 sh -c "until grep ready /root/ready; do sleep 1; done"
  kintsugi status --check --dir /var/lib/kintsugi
  test -s /etc/kintsugi/served-*
  node=$!

  kintsugi connect --proxy --password-file /etc/kintsugi/password --output /root/shop.conf
  install -o kintsugi-proxy -m 600 /root/shop.conf /etc/kintsugi-proxy
  runuser -u kintsugi-proxy -- kintsugi proxy /etc/kintsugi-proxy/shop.conf -- printenv REDIS_URL
  kill $node
  wait

  dpkg --purge kintsugi
  test ! -e /usr/bin/kintsugi -a ! -e /etc/kintsugi -a ! -e /etc/kintsugi-proxy -a -d /var/lib/kintsugi/journal'
