#!/bin/bash
# Measures what the platform's own processes cost while 30 Compose services do little, beside Docker in the same minutes.
#
#   idle.sh LATTICE DOCKER_INSTALLATION BENCH_GROWTH [ROUNDS]
#
# The platform's processes are all those in its host's network namespace, and their CPU time includes the children that they have
# waited for. The last line is JSON with Lattice's ratios to Docker: the medians of the rounds, and for memory the worst workload's.
# It includes the figures of test/bench/growth.
set -euo pipefail
[ $# -ge 3 ] || { sed -n '4s/^# *//p' "$0" >&2; exit 2; }

site=$(realpath "$(dirname "$0")/../conformance/site")
rounds=${4:-1}
services=30
settle_seconds=75

# Lattice stores lines that nobody reads every five minutes. A shorter measurement could miss those writes.
declare -A measure_seconds=([silent]=120 [logging]=300 [checked]=120)

declare -A workloads=(
	[silent]='command: "httpd -f"'
	[logging]='command: [sh, -c, "httpd; while sleep 2; do echo a line of ordinary length from an app; done"]'
	[checked]='command: "httpd -f", healthcheck: {test: [CMD, "true"], interval: 10s}'
)

dir=$(mktemp -d -t lattice-idle-XXXXXX)
chmod 755 "$dir"
remove_sites() { "$site" remove "$dir/docker" && "$site" remove "$dir/lattice"; }
trap 'trap "" INT TERM && remove_sites && rm -rf "$dir"' EXIT
trap 'exit 1' INT TERM
"$site" docker "$dir/docker" "$2"
"$site" lattice "$dir/lattice" "$1" 1

# usage ENGINE prints the milliseconds of CPU time, the KiB of proportional memory and the KiB written of an engine's processes.
usage() {
	local namespace pid
	namespace=$("$site" on "$dir/$1" printenv NAMESPACE)
	for pid in $(ip netns pids "$namespace-a"); do
		sed 's/.*) /stat /' "/proc/$pid/"{stat,smaps_rollup,io} || true # it may have ended
	done 2>/dev/null | awk '
		$1 == "stat" { cpu += ($13 + $14 + $15 + $16) * 10 }
		$1 == "Pss:" { memory += $2 }
		$1 == "write_bytes:" { written += $2 / 1024 }
		END { printf "%d %d %d\n", cpu, memory, written }'
}

# compose ARGUMENTS... runs a command of Compose with both engines.
compose() {
	local engine
	for engine in docker lattice; do
		"$site" on "$dir/$engine" compose "$@" >"$dir/log" 2>&1 || { cat "$dir/log" >&2; return 1; }
	done
}

# require_all_running fails unless both engines run all services. An engine that runs fewer would look cheap.
require_all_running() {
	local engine running
	for engine in docker lattice; do
		running=$("$site" on "$dir/$engine" compose ps --quiet --status running | wc -l)
		[ "$running" = $services ] || { echo "$engine runs $running of $services services" >&2; return 1; }
	done
}

# measure WORKLOAD prints the costs of a workload, and adds them to the results.
measure() {
	local i
	echo services: >compose.yaml
	for i in $(seq $services); do
		echo "  s$i: {image: \"\$IMAGE\", init: true, ports: ['80'], ${workloads[$1]}}" >>compose.yaml
	done
	compose up -d
	sleep $settle_seconds

	local -a docker_before lattice_before docker lattice
	read -ra docker_before < <(usage docker)
	read -ra lattice_before < <(usage lattice)
	sleep "${measure_seconds[$1]}"
	read -ra docker < <(usage docker)
	read -ra lattice < <(usage lattice)
	require_all_running
	compose down

	for i in 0 2; do
		docker[i]=$((docker[i] - docker_before[i]))
		lattice[i]=$((lattice[i] - lattice_before[i]))
	done
	echo "$1: CPU ${lattice[0]} ms, Docker ${docker[0]}; memory $((lattice[1] / 1024)) MiB, Docker $((docker[1] / 1024));" \
		"written ${lattice[2]} KiB, Docker ${docker[2]}"
	echo "$1 ${lattice[*]} ${docker[*]}" >>"$dir/results"
}

mkdir "$dir/idle"
pushd "$dir/idle" >/dev/null
for _ in $(seq "$rounds"); do
	for workload in silent logging checked; do
		measure $workload
	done
done
popd >/dev/null
remove_sites

for _ in $(seq "$rounds"); do
	"$3" -lattice "$1" -docker "$2/usr/bin/docker" | tee "$dir/log"
	tail -1 "$dir/log" >>"$dir/growth"
done

jq --raw-input --null-input --compact-output --slurpfile growth "$dir/growth" '
	def median: sort | .[length / 2 | floor] | . * 100 | round / 100;
	def ratio($workload; $column): map(select(.[0] == $workload) | (.[$column] | tonumber) / ([.[$column + 3] | tonumber, 1] | max)) | median;
	[inputs | split(" ")] | {
		cpu_silent: ratio("silent"; 1),
		cpu_logging: ratio("logging"; 1),
		written_logging: ratio("logging"; 3),
		cpu_checked: ratio("checked"; 1),
		written_checked: ratio("checked"; 3),
		memory: [ratio("silent", "logging", "checked"; 2)] | max,
		deploy_cpu_growth: [$growth[].deploy_cpu_growth] | median,
		dashboard_cpu_growth: [$growth[].dashboard_cpu_growth] | median,
		cli_cpu: [$growth[].cli_cpu] | median
	}' "$dir/results"
