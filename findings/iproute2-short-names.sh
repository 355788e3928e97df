#!/usr/bin/env bash
# iproute2 6.1.0: `ip link add NAME` takes a short name for an option.
#
# The word `name` before the name is optional, as the manual says. But a name that begins an
# option, such as t for txqueuelen or b for broadcast, is read as that option, and the message is
# about the next word. With `name` before it, the same command works.
#
# Output seen:
#
#	ip link add veth0 type bridge: works
#	ip link add t type bridge: Error: argument "type" is wrong: Invalid "txqueuelen" value
#	ip link add name t type bridge: works
#	ip link add b type bridge: "type" is invalid lladdr.
#	ip link add name b type bridge: works
#
# Needs Debian 12 with access to its packages, and unprivileged user namespaces or root. Exits with 1
# if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir"
cd "$dir"
apt-get download -qq iproute2=6.1.0-3 libbpf1 libbsd0 libcap2 libelf1 libmd0 libmnl0 libxtables12 zlib1g 2>/dev/null
for package in *.deb; do dpkg -x "$package" root; done
export LD_LIBRARY_PATH=$dir/root/lib/x86_64-linux-gnu:$dir/root/usr/lib/x86_64-linux-gnu
for name in veth0 t "name t" b "name b"; do
	if message=$(unshare --user --map-root-user --net root/bin/ip link add $name type bridge 2>&1); then message=works; fi
	echo "ip link add $name type bridge: ${message%%$'\n'*}"
done | tee out
diff - out <<'WANT'
ip link add veth0 type bridge: works
ip link add t type bridge: Error: argument "type" is wrong: Invalid "txqueuelen" value
ip link add name t type bridge: works
ip link add b type bridge: "type" is invalid lladdr.
ip link add name b type bridge: works
WANT
