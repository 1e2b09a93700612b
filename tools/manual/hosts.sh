#!/bin/bash
# hosts.sh FOLDER PACKAGE: makes four fresh hosts, 10.0.0.1 to 10.0.0.4, on which to follow docs/operating/deploy.md. Needs root.
#
# It runs until it is stopped, and the hosts end with it. Meanwhile `FOLDER/ssh 10.0.0.1 [COMMAND]` logs in as root, whose home
# has the package. Each host is this machine's root file system under an overlay in memory, with a network of its own, so nothing
# here is changed. They share /var/backups/kintsugi. `ssh`, `scp`, `systemctl` and `journalctl` are the stand-ins of stand-in.sh.
# FOLDER/network is the namespace of their switch, with the ports host1 to host4, and 10.0.0.9 for clients. Each N is also fd00::N.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
mkdir -p "$1"
folder=$(realpath "$1") package=$(realpath "$2")

make_host() {
  local layers=$folder/hosts/$1 root=$folder/hosts/$1/root
  mkdir "$layers"
  mount -t tmpfs -o size=4g,mode=755 layers "$layers"
  mkdir "$layers"/{upper,work,root}
  mount -t overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" root "$root"
  mount --rbind /dev "$root/dev"
  mount -t proc proc "$root/proc"
  for place in run:755 root:700 tmp:1777 dev/shm:1777; do mount -t tmpfs -o "mode=${place#*:}" none "$root/${place%:*}"; done
  mkdir -p "$root"/{run/systemd/system,run/hosts,var/backups/kintsugi}
  mount --bind "$folder/hosts/pids" "$root/run/hosts"
  mount --bind "$folder/hosts/share" "$root/var/backups/kintsugi"
  for name in ssh scp systemctl journalctl; do install -m 755 "$here/stand-in.sh" "$root/usr/bin/$name"; done
  cp "$package" "$root/root"
  hostname "host$1"
  ip link add eth0 type veth peer name "host$1" netns 1
  ip address add "10.0.0.$1/24" dev eth0
  ip address add "fd00::$1/64" dev eth0 nodad || true
  ip link set eth0 up
  ip link set lo up
  nsenter --target 1 --net ip link set "host$1" up master switch
  cd "$root"
  pivot_root . mnt
  umount --lazy /mnt
  echo $$ > "/run/hosts/10.0.0.$1"
  exec sleep infinity
}

# As process 1 of the namespaces, which reaps the hosts' orphans.
make_network() {
  mkdir -p "$folder/hosts"
  mount -t tmpfs -o mode=755 hosts "$folder/hosts"
  mkdir "$folder"/hosts/{pids,share}
  install -m 755 "$here/stand-in.sh" "$folder/hosts/ssh"
  ip link add switch address 02:00:00:00:00:09 up type bridge
  ip address add 10.0.0.9/24 dev switch
  ip address add fd00::9/64 dev switch nodad || true
  for host in 1 2 3 4; do
    unshare --net --mount --uts "$0" "$folder" "$package" host $host &
    until [ -s "$folder/hosts/pids/10.0.0.$host" ]; do
      kill -0 $!
      sleep 0.05
    done
  done
  echo "ready: $folder/ssh 10.0.0.1"
  wait
}

case ${3:-} in
  host) make_host "$4" ;;
  network) make_network ;;
  *)
    setpriv --pdeathsig KILL unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$folder" "$package" network &
    trap 'rm -f "$folder"/{ssh,network}' EXIT
    ln -sf "/proc/$!/ns/net" "$folder/network"
    printf '#!/bin/bash\nHOSTS=%q exec nsenter --mount=%q --pid=%q %q "$@"\n' "$folder/hosts/pids" "/proc/$!/ns/mnt" \
      "/proc/$!/ns/pid_for_children" "$folder/hosts/ssh" > "$folder/ssh"
    chmod 755 "$folder/ssh"
    wait $!
    ;;
esac
