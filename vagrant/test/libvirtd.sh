#!/bin/sh
# Runs libvirtd without KVM for cluster.sh: libvirtd.sh DIRECTORY. It writes two files there, and its mounts are its own.
# If only root may open /dev/kvm, as on a machine without udev, libvirt 9 probes QEMU again for every request. That adds minutes to each boot.
set -eu
[ -e /dev/kvm ] || exec libvirtd
[ "$1" = inside ] || exec unshare --mount "$0" inside "$@"
dir=$2

install -D -m 0600 /dev/null "$dir/kvm"
mount --bind "$dir/kvm" /dev/kvm

# libvirt can't carry that mount over to a machine's private /dev.
echo 'namespaces = []' >"$dir/qemu.conf"
mount --bind "$dir/qemu.conf" /etc/libvirt/qemu.conf

exec libvirtd
