#!/bin/bash
# Downloads Debian's arm64 kernel and BusyBox for test.sh, and unpacks them without running any of it.
# Usage: machine.sh DIRECTORY. It leaves vmlinuz, initrd and the root file system, tree, there.
set -euo pipefail
[ ! -d "$1" ] || exit 0
out=$(realpath -m "$1.new")
rm -rf "$out" && mkdir -p "$out"/apt/{lists,cache/archives}/partial "$out/tree"
cd "$out/apt"

apt=(-qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::status=/dev/null
	-o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD/cache" -o APT::Sandbox::User=root)
apt-get "${apt[@]}" update
kernel=$(apt-cache "${apt[@]}" depends linux-image-cloud-arm64 | awk '/Depends: linux-image/ { print $2; exit }')
apt-get "${apt[@]}" download "$kernel" busybox-static

cd "$out"
version=${kernel#linux-image-}
mkdir -p tree/{usr/bin,usr/lib,dev,etc,proc,root,run,sys,tmp,var}
ln -s usr/bin tree/bin && ln -s usr/bin tree/sbin && ln -s usr/lib tree/lib
for deb in apt/*.deb; do dpkg-deb --fsys-tarfile "$deb" | tar -x -C tree --keep-directory-symlink; done
ln -s busybox tree/bin/sh
depmod -b tree "$version"
mv "tree/boot/vmlinuz-$version" vmlinuz

# The initial RAM disk only mounts the real one: runc can't pivot away from it.
mkdir -p ram/{dev,disk}
cp tree/bin/busybox ram/
{
	echo '#!/busybox sh'
	modprobe -C /dev/null -d tree -S "$version" --show-depends -a virtio_pci virtio_blk virtio_net crc32c_generic ext4 |
		awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
		cp "$module" ram/
		echo "/busybox insmod /${module##*/}"
	done
	echo '/busybox mount -t devtmpfs dev /dev && /busybox mount -t ext4 /dev/vda /disk && exec /busybox switch_root /disk /init'
} >ram/init
chmod +x ram/init
(cd ram && find . | cpio --quiet -o -H newc) >initrd
rm -rf apt ram
cd / && mv "$out" "${out%.new}"
