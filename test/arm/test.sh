#!/bin/bash
# What `make arm-test` does: an arm64 cell, emulated by QEMU, joins a brain with an amd64 cell. It runs `ltc test` on
# the arm64 cell, and then builds and runs apps on both. Everything is in a network namespace of its own.
# Usage: test.sh AMD64-BINARY ARM64-BINARY MACHINE, where MACHINE is the directory that machine.sh has made.
set -euo pipefail
[ "${1:-}" = inside ] || exec unshare --net "$0" inside "$@"
lattice=$(realpath -e "$2")
arm=$(realpath -e "$3")
machine=$(realpath -e "$4")
work=$(mktemp -d -t lattice-arm-XXXXXX)
export LATTICE_DATA_DIR=$work/data LATTICE_CLI_HOME=$work/cli NO_COLOR=1
brain=10.99.0.1 cell=10.99.0.2
pids=()

step() { printf '\n=== %s (%d s)\n' "$*" $SECONDS; }
fail() { echo "FAILED: $*"; exit 1; }
ltc() { "$lattice" "$@"; }
get() { curl -sS -m 30 --fail --noproxy '*' -H "Host: $1.lattice.test" "http://$brain$2"; }
cells_of() { ltc status "$1" -o json | jq -r '[.instances[].cell] | sort | join(" ")'; }
logged() { grep -qs "$1" "$work/$2.log"; }
answers() { [ "$(get "$1" "$2")" = "$3" ]; }

# within SECONDS COMMAND... repeats a command until it succeeds.
within() {
	local end=$((SECONDS + $1))
	until "${@:2}"; do
		[ $SECONDS -lt $end ] || fail "still not true after $1 s: ${*:2}"
		kill -0 "${pids[@]: -1}" || fail "a machine has stopped"
		sleep 1
	done
}

finish() {
	code=$?
	set +e
	if [ $code -ne 0 ]; then
		ltc events -n 40
		tail -n 40 "$work"/*.log
	fi
	kill "${pids[@]}" 2>/dev/null
	wait
	ltc down --delete-data --quiet && rm -rf "$work"
	step "done, exit code $code"
	exit $code
}
trap finish EXIT

step "a brain with an amd64 cell"
ip link set lo up
ip tuntap add tap0 mode tap
ip addr add $brain/24 dev tap0
ip link set tap0 up
"$lattice" up --cell-id pc --advertise $brain --api $brain:7443 --http $brain:80 --domain lattice.test >"$work/brain.log" 2>&1 &
pids+=($!)
within 120 logged 'is ready' brain

step "an arm64 cell joins"
cp -a "$machine/tree" "$work/tree"
cp "$arm" "$work/tree/usr/bin/lattice"
ltc cell token --ttl 1h >"$work/tree/root/token"
cat >"$work/tree/init" <<SCRIPT
#!/bin/sh
export PATH=/usr/bin HOME=/root
busybox mount -t proc proc /proc
busybox --install -s /usr/bin
mount -t sysfs sys /sys && mount -t cgroup2 cgroup2 /sys/fs/cgroup && mount -t tmpfs run /run
mount -t devtmpfs dev /dev && mkdir /dev/pts && mount -t devpts pts /dev/pts
echo 'root:x:0:0::/root:/bin/sh' >/etc/passwd
echo 'nameserver $brain' >/etc/resolv.conf
hostname pi
ip link set lo up && ip addr add $cell/24 dev eth0 && ip link set eth0 up && ip route add default via $brain
uname -a
lattice cell --join $brain --token-file /root/token
poweroff -f
SCRIPT
chmod +x "$work/tree/init"
truncate -s 20G "$work/disk"
mkfs.ext4 -q -d "$work/tree" "$work/disk"
# The processor is a Raspberry Pi 4's.
qemu-system-aarch64 -machine virt -cpu cortex-a72 -smp 2 -m 2048 -nodefaults -display none -no-reboot -serial "file:$work/pi.log" \
	-kernel "$machine/vmlinuz" -initrd "$machine/initrd" -append 'console=ttyAMA0 quiet panic=-1' \
	-drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" \
	-netdev tap,id=net,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=net,romfile= &
pids+=($!)
within 600 logged 'is ready' pi
grep aarch64 "$work/pi.log"
joined() { ltc cells | grep -q '^pi .*ALIVE.*linux/arm64'; }
within 60 joined
ltc cells

step "ltc test on the arm64 cell"
ltc cell drain pc
ltc test --timeout 20m
ltc cell undrain pc

step "one build for both platforms"
mkdir "$work/src"
cp "$(command -v busybox)" "$work/src/busybox-amd64"
cp "$machine/tree/usr/bin/busybox" "$work/src/busybox-arm64"
cat >"$work/src/Dockerfile" <<'DOCKERFILE'
FROM scratch
ARG TARGETARCH
COPY busybox-$TARGETARCH /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir /www && uname -m >/www/machine
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]
DOCKERFILE
ltc image build both "$work/src"
ltc create both cluster/both --global --timeout 5m
within 60 answers both /machine x86_64
within 60 answers both /machine aarch64

step "an image for one platform only runs there"
ltc image build amd "$work/src" --platform linux/amd64
ltc image build arm "$work/src" --platform linux/arm64
ltc create amd cluster/amd --instances 2 --timeout 5m
ltc create arm cluster/arm --instances 2 --timeout 5m
[ "$(cells_of amd), $(cells_of arm)" = "pc pc, pi pi" ] || fail "amd runs on $(cells_of amd), and arm on $(cells_of arm)"

step "apps reach each other across platforms"
[ "$(ltc exec amd -- wget -qO- http://arm:8080/machine)" = aarch64 ] || fail "amd doesn't reach arm"
[ "$(ltc exec arm -- wget -qO- http://amd:8080/machine)" = x86_64 ] || fail "arm doesn't reach amd"
