#!/bin/bash
# What `make host-test` does: it boots Debian 13 with its own kernel and 1 GB, uses Lattice there as a user with sudo, and checks what the
# kernel shows. A second machine joins at the end. All is in a network namespace of its own. The last line is JSON.
# Usage: test.sh BINARY POSTGRES-IMAGE MACHINE, where MACHINE is the directory that machine.sh has made.
# shellcheck disable=SC2016,SC2317 # the machines expand the variables in their commands, and check calls the functions
set -euo pipefail
[ "${1:-}" = inside ] || exec unshare --net "$0" inside "$@"
binary=$(realpath -e "$2")
image=$(realpath -e "$3")
machine=$(realpath -e "$4")
work=$(mktemp -d -t lattice-host-XXXXXX)
declare -A address=([a]=10.99.0.2 [b]=10.99.0.3) qemu=()
checks=0 failures=0 ending=early

step() { printf '\n=== %s (%d s)\n' "$*" $SECONDS; }

finish() {
	set +e
	if [ $ending = early ]; then
		echo "FAILED: the test couldn't go on"
		failures=$((failures + 1))
		tail -n 20 "$work"/*.console
	fi
	kill "${qemu[@]}" 2>/dev/null
	wait
	for name in "${!address[@]}"; do logout_of "$name"; done
	rm -rf "$work"
	echo "{\"checks\": $checks, \"failures\": $failures}"
	exit $((failures > 0))
}
trap finish EXIT

# check CLAIM COMMAND... counts a failure if the command fails, and then shows its output.
check() {
	checks=$((checks + 1))
	if "${@:2}" >"$work/output" 2>&1; then
		echo "ok    $1"
	else
		failures=$((failures + 1))
		echo "FAIL  $1"
		tail -n 30 "$work/output" | sed 's/^/        /'
	fi
}

# says PATTERN COMMAND... succeeds if the command's output matches, whether the command fails or not. never_says needs it to succeed.
says() { { "${@:2}" 2>&1 || true; } | tee "$work/said" && grep -qzE -e "$1" "$work/said"; }
never_says() { "${@:2}" 2>&1 | tee "$work/said" && ! grep -qE -e "$1" "$work/said"; }

# eventually COMMAND... repeats a command until it succeeds. The limit is generous, because the machines' clocks are slower than ours.
eventually() {
	local end=$((SECONDS + 900))
	until "$@"; do
		[ $SECONDS -lt $end ] || return 1
		sleep 5
	done
}

# All commands for a machine share one login of ann, until logout_of.
ssh_options=(-F /dev/null -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR
	-o ControlMaster=auto -o ControlPersist=yes -o "ControlPath=$work/%h")
on() { timeout 30m ssh -n "${ssh_options[@]}" "ann@${address[$1]}" "set -e; PATH=\$PATH:~/bin; $2"; }
logout_of() { ssh "${ssh_options[@]}" -O exit "${address[$1]}" 2>/dev/null || true; }

# boot NAME [KERNEL-ARGUMENT] starts a machine. With -icount, its clock follows its instructions, so its timeouts hold on a busy host.
boot() {
	local kernel="root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet net.ifnames=0 systemd.firstboot=no systemd.hostname=$1"
	kernel+=" ip=${address[$1]}::10.99.0.1:255.255.255.0::eth0:none ${2:-}"
	[ -e "$work/$1.disk" ] || qemu-img create -q -f qcow2 -F raw -b "$machine/disk" "$work/$1.disk"

	qemu-system-x86_64 -machine q35 -cpu Westmere -icount shift=1 -m 1024 -nodefaults -display none -serial "file:$work/$1.console" \
		-kernel "$machine/vmlinuz" -append "$kernel" -device virtio-rng-pci \
		-drive "file=$work/$1.disk,if=none,id=root,cache=unsafe" -device nvme,drive=root,serial=root \
		-drive "file=$work/files.disk,if=virtio,format=raw,readonly=on" \
		-netdev "tap,id=net,ifname=tap-$1,script=no,downscript=no" -device "virtio-net-pci,netdev=net,romfile=,mac=52:54:00:00:00:0$1" &
	qemu[$1]=$!

	eventually on "$1" true 2>/dev/null
	on "$1" 'sudo mount -o ro /dev/vda /mnt; [ -e bin ] || { mkdir bin; cp /mnt/lattice bin; ln -s lattice bin/ltc; }'
}

get() { on a "curl -sS --fail -m 120 -H 'Host: $1.lattice.localhost' 'http://127.0.0.1$2' ${3:-}"; }
sql() { on a "echo \"$1\" | ltc service shell db -- -qAt -v ON_ERROR_STOP=1"; }
instance() { on a "ltc status $1 -o json" | jq -r ".instances[0].$2"; }

# of_app APP FILE prints a file in /proc for the first process of an app on the first machine.
of_app() { on a "sudo cat /proc/\$(head -n 1 /sys/fs/cgroup/lattice/*/$(instance "$1" guid)/cgroup.procs)/$2"; }

# refuses PREFIX REMEDY succeeds if all three commands fail with the remedy, when they follow the prefix.
refuses() {
	for command in 'up --detach' 'install up' 'doctor --host'; do
		says "$2.*has failed" on a "sudo $1 bin/lattice $command || echo it has failed" || return 1
	done
}

mkdir "$work/files"
cp "$binary" "$work/files/lattice"
cp "$image" "$work/files/postgres.tar"
mkfs.ext4 -q -d "$work/files" "$work/files.disk" 512M >/dev/null

ip link add lan type bridge
ip addr add 10.99.0.1/24 dev lan
ip link set lan up
for name in "${!address[@]}"; do
	ip tuntap add "tap-$name" mode tap
	ip link set "tap-$name" master lan up
done

step "a machine that can't run containers says why"
boot a
on a 'uname -sr'
on a "sudo mkdir /run/modprobe.d; echo 'install nf_tables /bin/false' | sudo tee /run/modprobe.d/test.conf >/dev/null"
check "without nftables" refuses '' CONFIG_NF_TABLES_IPV4
on a 'sudo rm /run/modprobe.d/test.conf'
check "without capabilities" refuses 'setpriv --bounding-set -sys_admin,-net_admin' --privileged
check "with one user ID" refuses 'sh -c '\''exec unshare --map-root-user --mount --net /mnt/lattice "$@"'\' 'too few user IDs'
check "this machine is fit" says ' 0 broken' on a 'sudo bin/lattice doctor --host'

step "what make up runs, with PostgreSQL and a fork"
on a 'sudo bin/lattice up --detach --sample'
on a 'ltc push /mnt/postgres.tar cluster/postgres; ltc service create db postgres --image cluster/postgres'
on a 'ltc create web.shop lattice/hello; ltc fork shop staging; ltc update hello -e ALLOW_HARM=1'
sql "CREATE TABLE rows AS SELECT generate_series(1, 1000)"
check "AppArmor confines the sample app" says 'lattice-default \(enforce\)' of_app hello attr/current

step "apps that leak"
has_reserve() {
	on a 'total=$(awk "/MemTotal/ { print \$2 }" /proc/meminfo); limit=$(cat /sys/fs/cgroup/lattice/*/memory.max)
		echo "$total KiB, and $limit bytes for containers"; [ $((total - limit / 1024)) -ge $((256 * 1024)) ]'
}
kills() { on a 'sudo dmesg' | grep -oP 'Killed process \d+ \K\(\S+\)|oom_score_adj:\K\S+' | xargs; }
check "the containers leave memory to the system" has_reserve
check "the database has the lowest score" says '^-900' of_app db oom_score_adj
database=$(instance db guid)
fork=$(instance web.staging guid)

get hello '/eat?mb=900' >/dev/null 2>&1 || true # the app dies before it answers
check "the kernel kills the fork, and then the app" says '^\(hello\) 1000 .*\(hello\) (0|999)' kills
check "an alert names the app" eventually says 'hello has used up the memory' on a 'ltc alerts'
check "the fork is asleep" says asleep instance web.staging sleep.state
check "the fork has no container" on a "! ls -d /sys/fs/cgroup/lattice/*/$fork"
check "another app still answers" get web-shop /

workers='for i in $(seq 30); do dd if=/dev/zero bs=25M count=1 | sleep 60 & done'
await_score='for i in $(seq 50); do grep -Hx 999 /proc/self/oom_score_adj && break; sleep 1; done; sleep 10'
check "a task that has grown gets a higher score" says oom_score_adj:999 on a "ltc run cluster/postgres -- sh -c '$workers; $await_score'"
check "the kernel kills the many small workers of a task" says '\(dd\) (0|999)' kills
check "it has never killed a process of the database" never_says ' -900' kills
check "the database has kept running" says "$database" instance db guid
check "the fork has stayed asleep" says asleep instance web.staging sleep.state
check "the fork wakes when it's used" on a 'ltc exec web.staging -- hello task'

step "a logout"
processes() { on a 'pgrep -x lattice; pgrep -x lattice-shim -O 1 -P $(pgrep -x lattice) | head -n 1; pgrep -xo postgres'; }
before=$(processes)
scope=$(on a 'cut -d : -f 3 /proc/self/cgroup')
logout_of a
check "the session has ended" eventually on a "[ ! -e /sys/fs/cgroup$scope ]"
check "Lattice, its shims and the database have kept running" says "^$before" processes
check "an app answers" get web-shop /

step "a shutdown"
on a 'sudo systemctl poweroff' || true # it may end the connection first
wait "${qemu[a]}"
logout_of a
boot a
start=$(on a 'ltc list 2>&1 || true' | sed -n 's/.* run: //p')
check "ltc says how to start Lattice" says 'lattice up --detach' echo "$start"
on a "$start"
check "the database has its rows" eventually says '^1000' sql 'SELECT count(*) FROM rows'
check "it was stopped" says 'fast shutdown request.*database system is shut down' on a 'ltc logs db -n 200 --no-follow'
check "it never needed crash recovery" never_says 'not properly shut down|was interrupted' on a 'ltc logs db -n 200 --no-follow'

step "the installed service"
on a 'ltc fork remove staging --yes; ltc stop db; ltc remove web.shop; sudo bin/lattice down'
on a 'for name in default nesting; do printf lattice-$name | sudo tee /sys/kernel/security/apparmor/.remove >/dev/null; done'
on a 'sudo bin/lattice install up'
eventually get hello / >/dev/null 2>&1
check "AppArmor confines the sample app" says 'lattice-default \(enforce\)' of_app hello attr/current
is_confined='grep -q lattice-default /proc/self/attr/current && cmp /proc/self/cgroup /proc/1/cgroup'
check "a health check has its app's profile and cgroup" \
	on a "ltc create checked cluster/postgres --no-routes --check-command '$is_confined' --check-timeout 1m -- sleep 1d; ltc remove checked"
check "the doctor has nothing to say about AppArmor" never_says 'without an AppArmor' on a 'ltc doctor || true'

step "a second machine, whose memory cgroup is off"
boot b cgroup_disable=memory
on b "sudo date -s @$(on a 'date +%s') >/dev/null"
on b "echo $(on a 'ltc cell token --ttl 1h') >token"
check "install names the remedy" says 'cgroup_enable=memory.*installed and running' \
	on b "sudo bin/lattice install cell --join ${address[a]} --token-file token"
check "so does the cluster's doctor" eventually says cgroup_enable=memory on a 'ltc doctor'

step "WireGuard, and the failover of a volume"
sent() { on b 'ip -json -stats link show type wireguard' | jq '[.[].stats64.tx.bytes] | add'; }
has_sent_since() { [ "$(sent)" -gt "$1" ]; }
copy_is_after() {
	on a 'ltc volumes -o json' | jq -e --arg time "$1" '[.[] | select(.app == "book") | .copy_status[]?.current_at > $time] | any'
}
on a 'ltc volume set --project default --copies 1 --no-wait --yes; ltc create book lattice/hello --volume data:/data --avoid hello'
before=$(sent)
check "the app runs on the second machine" says '^b' instance book cell
check "it answers through the first one's router" get book /guestbook '-d name=Ann -d message=signed'
check "the answer went through the kernel's WireGuard" has_sent_since "$before"
check "the copy is current" eventually copy_is_after "$(on b 'date -u -d "2 seconds" +%FT%T')"

on a 'ltc remove hello'
kill -KILL "${qemu[b]}"
check "the volume fails over" eventually on a 'ltc volume failover book --yes'
check "the entry is there" eventually says 'Ann: signed' get book /guestbook
ending=normal
