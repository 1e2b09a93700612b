#!/bin/bash
# Process 1 of the guest of guest.py. It puts a layer in memory over this machine's files, and starts systemd there.
# The kernel's command line sets `mailbox`, a folder of this machine that the guest can write.
set -eu
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
modules=/usr/lib/uml/modules/$(uname -r)
insmod "$modules/kernel/fs/overlayfs/overlay.ko"
mount -t tmpfs -o mode=755 layers /mnt
mkdir /mnt/{upper,work,root}
mount -t overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work root /mnt/root
cd /mnt/root
mkdir -p mailbox usr/lib/modules
mount -t hostfs -o "${mailbox:?}" mailbox mailbox
ln -s "$modules" usr/lib/modules/

# None of this machine's services, mounts or node belong in the guest.
rm -rf etc/systemd/system/* etc/kintsugi var/lib/kintsugi var/backups/kintsugi etc/exports.d .dockerenv
: > etc/fstab
: > etc/exports
echo guest > etc/hostname
echo '127.0.0.1 localhost guest' > etc/hosts

cat > etc/systemd/system/mailbox.service << 'END'
[Service]
ExecStart=bash -c 'for ((job = 1; ; job++)); do \
  until [ -e /mailbox/$$job.sh ]; do sleep 0.1; done; \
  bash -eo pipefail /mailbox/$$job.sh > /mailbox/$$job.out 2> /mailbox/$$job.err; \
  echo $$? > /mailbox/code; mv /mailbox/code /mailbox/$$job.code; done'
WorkingDirectory=/mailbox
END

pivot_root . mnt
exec /lib/systemd/systemd --unit=mailbox.service
