#!/usr/bin/env bash
# containerd 1.6.20: after an interrupted deletion, a task with the same ID can be run only once more.
#
# containerd renames a task's bundle to .ID before it removes it, and never cleans such a directory
# up, not even when it starts. While one is there, deleting a task with that ID reports success but
# leaves its bundle, and the next task can't be created. 2.4.2 has the same code.
#
# The script creates the directory that a kill at that moment leaves. Output seen:
#
#	first run: ok
#	second run: file exists
#	bundles: .web web
#
# Needs root and Debian 12's package sources. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'kill "${daemon:-}" 2>/dev/null && wait "$daemon"; rm -rf "$dir"' EXIT
cd "$dir"
apt-get download -qq -o APT::Sandbox::User=root \
	containerd=1.6.20~ds1-1+deb12u3 runc=1.1.5+ds1-1+deb12u1 busybox-static=1:1.35.0-4+deb12u1+b1
for p in containerd runc; do dpkg-deb --extract "$p"_*.deb tools; done
dpkg-deb --extract busybox-static_*.deb image
export PATH=$dir/tools/usr/bin:$dir/tools/usr/sbin:$PATH CONTAINERD_ADDRESS=$dir/socket CONTAINERD_NAMESPACE=finding

bundles=state/io.containerd.runtime.v2.task/finding
mkdir -p $bundles/.web/rootfs
printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n' >config.toml
containerd --config config.toml --root "$dir/root" --state "$dir/state" --address "$dir/socket" 2>/dev/null &
daemon=$!
ctr --connect-timeout 60s version >/dev/null

for run in first second; do
	said=$(ctr run --rm --null-io --cgroup '' --rootfs "$dir/image" web /bin/busybox true 2>&1) && said=ok
	echo "$run run: $(grep -o 'file exists' <<<"$said" || echo "$said")"
done | tee out
echo bundles: $(LC_ALL=C ls -A $bundles) | tee -a out
diff - out <<'WANT'
first run: ok
second run: file exists
bundles: .web web
WANT
