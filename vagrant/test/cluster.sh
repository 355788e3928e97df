#!/bin/bash
# What `make vagrant-test` does: `vagrant up` for a brain and two cells on real
# virtual machines without KVM, apps on both cells, an upgrade, a reboot, power
# cuts, `vagrant destroy`. With BRAINS=3, it's three brains and the loss of one.
# cluster.sh DIRECTORY keeps the cloud image there and all else for the time of the test.
# It starts a libvirtd where none runs, and leaves nothing behind but the image.
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p "$1"
work=$(realpath "$1")
export VAGRANT_HOME=$work/home VAGRANT_DOTFILE_PATH=$work/state VAGRANT_DEFAULT_PROVIDER=libvirt VAGRANT_CHECKPOINT_DISABLE=1
brains=${BRAINS:-1}
router=192.168.57.10 machines="brain cell-1 cell-2"
[ "$brains" = 1 ] || router=192.168.57.9 machines="brain brain-2 brain-3"
export LATTICE_CLI_HOME=$work/cli LATTICE_TEST_IMAGE=$work/image
bin=$(realpath "${LATTICE_BINARY:-../bin/lattice}")
export LATTICE_BINARY=$work/lattice

began=$SECONDS
step() { printf '\n=== %s (%d s)\n' "$*" $((SECONDS - began)); }
fail() { echo "FAILED: $*"; exit 1; }
# eventually COMMAND... repeats a command until it succeeds. Emulated machines take minutes to boot.
eventually() {
	local end=$((SECONDS + 600))
	until "$@" 2>"$work/last-attempt.log"; do
		[ $SECONDS -lt $end ] || fail "still not true after 10 minutes: $*"
		sleep 5
	done
}
pids=()
domains=$work/domains

finish() {
	code=$?
	set +e
	if [ $code -ne 0 ]; then
		virsh list --all
		tail -n 20 "$work"/*.log
		for name in hello db client; do "$work/lattice" explain $name; done
		"$work/lattice" events -n 40
		for name in $machines; do vagrant ssh "$name" -c 'sudo journalctl -u lattice -n 100 --no-pager -o short-precise'; done
	fi
	step "clean up"
	vagrant destroy -f >/dev/null
	for net in $(virsh net-list --all --name); do
		grep -qx "net $net" "$domains" || { virsh -q net-destroy "$net"; virsh -q net-undefine "$net"; }
	done
	for pool in $(virsh pool-list --all --name); do
		for vol in $(virsh vol-list "$pool" | awk '$1 ~ /^lattice-test_/ { print $1 }'); do virsh -q vol-delete "$vol" "$pool"; done
		grep -qx "pool $pool" "$domains" && continue
		virsh -q pool-destroy "$pool"
		virsh -q pool-undefine "$pool"
	done
	for pid in "${pids[@]}"; do kill "$pid" 2>/dev/null; done
	wait
	rm -rf "$VAGRANT_HOME" "$VAGRANT_DOTFILE_PATH" "$LATTICE_CLI_HOME" "$work/lattice" "$work"/*.log "$domains" "$work/pool" "$work/libvirtd"
	step "done, exit code $code"
	exit $code
}

step "cloud image"
test/image.sh "$LATTICE_TEST_IMAGE"

if ! virsh -q list >/dev/null 2>&1; then
	virtlogd >"$work/virtlogd.log" 2>&1 &
	pids+=($!)
	test/libvirtd.sh "$work/libvirtd" >"$work/libvirtd.log" 2>&1 &
	pids+=($!)
	for _ in $(seq 100); do virsh -q list >/dev/null 2>&1 && break; sleep 0.1; done
fi
{ virsh net-list --all --name | sed 's/^/net /'; virsh pool-list --all --name | sed 's/^/pool /'; } >"$domains"
trap finish EXIT

# What a run left that was killed.
for name in $(virsh list --all --name | grep '^lattice-test_'); do
	virsh -q destroy "$name" 2>/dev/null || true
	virsh -q undefine "$name"
done

cp "$bin" "$work/lattice"
mkdir -p "$VAGRANT_HOME"
cp test/emulated.rb "$VAGRANT_HOME/Vagrantfile"
exec {server}< <(exec ruby test/server.rb "$LATTICE_TEST_IMAGE")
pids+=($!)
read -r -u "$server" mirror

step "vagrant up"
# No later command gets these settings.
LATTICE_BRAINS=$brains LATTICE_MEMORY=768 LATTICE_IP=192.168.57.10 LATTICE_DOMAIN=lattice.test \
	LATTICE_IMAGE_URL=$mirror/moved/test.qcow2 vagrant --no-tty up | tee "$work/up.log"
[ "$(grep -c 'Making the box' "$work/up.log")" = 1 ] || fail "the box wasn't made exactly once"
[ "$(vagrant status | grep -c ' running ')" = 3 ] || fail "vagrant status doesn't show three machines"

step "the sample app, and the line that connects ltc"
grep -q 'The sample app is at http://hello.lattice.test' "$work/up.log" || fail "there is no URL"
grep -q "$router hello.lattice.test" "$work/up.log" || fail "there is no advice for a name that doesn't resolve"
grep -q 'so ltc works without sudo' "$work/up.log" || fail "the machine's user isn't pointed to the installed ltc"
sh -c "$(grep -o '\.\./bin/ltc login .*' "$work/up.log")"
ltc() { "$work/lattice" "$@"; }
ltc cells
ask() { curl -sS -m 30 --fail --resolve "hello.lattice.test:80:$router" http://hello.lattice.test/index; }
ask

destroy() {
	step "vagrant destroy, with bad settings"
	LATTICE_BINARY=/nonexistent LATTICE_CELLS=none vagrant destroy -f
	[ -z "$(virsh list --all --name | grep '^lattice-test_' || true)" ] || fail "machines are left"
	[ ! -e "$work/state/lattice" ] || fail "the token or the settings are left"
}

if [ "$brains" = 3 ]; then
	step "a power cut on the first brain"
	# shellcheck disable=SC2317 # eventually calls it
	has_voters() { [ "$(ltc brain list -o json | grep -cE '"role": "(leader|follower)"')" = 3 ]; }
	eventually has_voters
	virsh -q destroy lattice-test_brain
	eventually ltc scale hello 2 --timeout 5m
	eventually ask
	ltc brain list
	destroy
	exit
fi

step "an instance on each cell"
cells_of() { ltc status "$1" -o json | jq -r '[.instances[] | select(.state == "RUNNING") | .cell] | sort | join(" ")'; }
runs_on() { [ "$(cells_of "$1")" = "$2" ]; }
answers() { [ "$(ask)" = "$1" ]; }
ltc scale hello 2 --timeout 10m
runs_on hello "cell-1 cell-2" || fail "hello runs on $(cells_of hello)"
eventually answers 0
eventually answers 1

step "an app reads from one on the other cell, over the kernel's WireGuard"
with_busybox=(lattice/hello --config-file "$(command -v busybox):/bin/busybox:0755" --user root --memory-mb 32 --timeout 10m)
slow_to_stop='trap "sleep 70; touch /data/stopped; exit" TERM; httpd -f -p 8080 -h /data & wait'
ltc create db "${with_busybox[@]}" --volume data:/data --stop-grace 3m -- /bin/busybox sh -c "$slow_to_stop"
ltc create client "${with_busybox[@]}" --avoid db
db_cell=$(cells_of db)
# write_data replaces a file of 1 MiB in the volume, and read_data fetches it from the other app.
write_data() { sum=$(ltc exec db -- /bin/busybox sh -c 'dd if=/dev/urandom of=/data/file bs=64k count=16 && sync && md5sum </data/file'); }
read_data() { [ "$(ltc exec client -- /bin/busybox sh -c 'timeout 60 wget -qO- http://db:8080/file | md5sum')" = "$sum" ]; }
on() { vagrant ssh --no-tty "$1" -c "$2"; }
tunnel_bytes() { on "$db_cell" 'ip -json -stats link show type wireguard' | jq '[.[].stats64.tx.bytes] | add'; }
write_data
sent=$(tunnel_bytes)
eventually read_data
[ $(($(tunnel_bytes) - sent)) -ge 1048576 ] || fail "the file didn't go through a WireGuard interface"

step "vagrant provision with a newer binary, under load"
before=$(ltc status hello -o json | grep guid)
failed=$work/failed.log
: >"$failed"
while [ -e "$work/state" ]; do ask >/dev/null 2>>"$failed" || date >>"$failed"; sleep 0.5; done &
load=$!
pids+=("$load")
printf newer >>"$work/lattice"
vagrant provision
kill $load
[ "$(ltc cells -q | xargs)" = "cell-1 cell-2" ] || fail "the cells are now $(ltc cells -q | xargs)"
[ "$before" = "$(ltc status hello -o json | grep guid)" ] || { echo "the containers are others now"; exit 1; }
[ ! -s "$failed" ] || { echo "requests failed:"; cat "$failed"; exit 1; }

step "a reboot of $db_cell, which has the volume"
vagrant --no-tty reload "$db_cell"
eventually read_data
ltc exec db -- /bin/busybox test -e /data/stopped || fail "the power was cut while the app was stopping"
eventually answers 0
eventually answers 1

other_cell=$(cells_of client)
step "a power cut on $other_cell: its instances move"
ltc scale hello 3 --timeout 10m
[[ $(cells_of hello) == *$other_cell* ]] || fail "hello only runs on $(cells_of hello)"
virsh -q destroy "lattice-test_$other_cell"
eventually runs_on hello "$db_cell $db_cell $db_cell"
for index in 0 1 2; do eventually answers $index; done

step "a power cut on the other machines, right after changes"
write_data
ltc create late lattice/hello --memory-mb 32 --no-wait
for name in brain "$db_cell"; do virsh -q destroy "lattice-test_$name"; done
for name in cell-1 cell-2 brain; do virsh -q start "lattice-test_$name"; done
eventually read_data
for index in 0 1 2; do eventually answers $index; done
eventually curl -sS -m 30 --fail --resolve "late.lattice.test:80:$router" http://late.lattice.test/index
ltc cells

destroy
