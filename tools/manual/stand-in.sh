#!/bin/bash
# What the manual needs of ssh, scp, systemctl and journalctl on the hosts of hosts.sh. It acts by the name that it is run under.
set -euo pipefail
path=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
name=kintsugi
[[ $* != *kintsugi-address* ]] || name=kintsugi-address
unit=/lib/systemd/system/$name.service log=/var/log/$name.log pid_file=/run/$name.pid

of_unit() { sed -n "s/^$1=//p" $unit; }
is_active() { [ -s $pid_file ] && kill -0 "$(< $pid_file)" 2> /dev/null; }

# With the unit's command and user, and with the system's folders read-only but for its paths. The rest of its sandbox needs systemd.
start() {
  if is_active || [ ! -e "$(of_unit ConditionPathExists)" ]; then return; fi
  for folder in $(of_unit RuntimeDirectory); do
    rm -rf "/run/${folder:?}"
    install -d -o "$(of_unit User)" "/run/$folder"
  done
  # shellcheck disable=SC2016
  env --default-signal setsid unshare --mount bash -ec '
    for place in $1; do [ ! -e "${place#-}" ] || mount --rbind "${place#-}" "${place#-}"; done
    for place in /usr /etc; do
      mount --rbind $place $place
      mount -o remount,bind,ro $place
    done
    cd /
    umask 077
    exec setpriv --reuid "$2" --regid "$2" --init-groups --no-new-privs env -i "PATH=$4" $3
  ' service "$(of_unit ReadWritePaths)" "$(of_unit User)" "$(of_unit ExecStart)" $path \
    < /dev/null >> $log 2>&1 &
  echo $! > $pid_file
}

stop() {
  if is_active; then kill "$(< $pid_file)"; fi
  while is_active; do sleep 0.05; done
}

case $(basename "$0") in
  ssh)
    host=$(< "${HOSTS:-/run/hosts}/${1#*@}")
    shift
    exec nsenter --target "$host" --net --mount --uts env -i HOME=/root PATH=$path LANG=C.UTF-8 "TERM=${TERM:-dumb}" \
      bash -c "cd; ${*:-exec bash}"
    ;;
  scp)
    target=${!#}
    for file in "${@:1:$#-1}"; do
      # shellcheck disable=SC2029,SC2094
      ssh "${target%%:*}" "install -m $(stat -c %a "$file") /dev/stdin $(printf %q "./${target#*:}/${file##*/}")" < "$file"
    done
    ;;
  journalctl) cat $log ;;
  systemctl)
    case " $* " in
      *" restart "*) stop && start ;;
      *" start "* | *" enable --now "*) start ;;
      *" stop "* | *" disable --now "*) stop ;;
      *" status "* | *" is-active "*) if is_active; then echo active; else echo inactive && exit 3; fi ;;
      *" daemon-reload "*) ;;
      *) echo "this stand-in for systemctl cannot do: $*" >&2 && exit 1 ;;
    esac
    ;;
esac
