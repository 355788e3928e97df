#!/usr/bin/env bash
# nftables 1.0.6 on Linux 7.3: deleting a table and creating it again in one transaction can reject a connection that both versions accept.
#
# The accepting rule looks the packet up in a map and a set. About one such transaction in twelve cost a busy client a connection.
# Flushing the rules, the map and the set in one transaction, and filling them again, cost none.
#
# Output seen:
#
#	replace: some connections were refused
#	refill: no connection was refused
#
# Needs root, two cores, Python, and Debian 12 with access to its packages. Exits with 1 if the output changes.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get download -qq {nftables,libnftables1}=1.0.6-2+deb12u2 libnftnl11=1.2.4-2 libmnl0 libedit2 libjansson4 libxtables12 2>/dev/null
for package in *.deb; do dpkg -x "$package" root; done
export LD_LIBRARY_PATH=$dir/root/usr/lib/x86_64-linux-gnu PATH=$dir/root/usr/sbin:$PATH

cat >table <<'END'
table ip t {
	map teams { type ipv4_addr : mark; size 1000; elements = { 127.0.0.1 : 1 } }
	set allowed { type mark . ipv4_addr; size 1000; elements = { 1 . 127.0.0.1 } }
	chain c {
		type filter hook input priority 0
		ct state established,related accept
		meta mark set ip saddr map @teams meta mark . ip daddr @allowed accept
		meta l4proto tcp reject with tcp reset
	}
}
END
echo 'delete table ip t' | cat - table >replace
echo 'flush table ip t; flush map ip t teams; flush set ip t allowed' | cat - table >refill

cat >client.py <<'END'
import socket, struct, time
server = socket.create_server(("127.0.0.1", 80))
refused, end = 0, time.time() + 8
while time.time() < end:
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        try:
            s.connect(("127.0.0.1", 80))
            server.accept()[0].close()
        except ConnectionRefusedError:
            refused += 1
print("some connections were refused" if refused else "no connection was refused")
END

for way in replace refill; do
	echo -n "$way: "
	unshare --net bash -ec 'ip link set lo up; nft -f table; python3 client.py & while kill -0 $! 2>/dev/null; do nft -f "$0"; done' $way
done | tee got
printf '%s\n' 'replace: some connections were refused' 'refill: no connection was refused' | cmp -s - got
