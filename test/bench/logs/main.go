// Command logs measures Lattice's logs: lines a second and core beside rsyslog
// and syslog-ng, the delay until `ltc logs` shows a line, and searches beside
// ripgrep. `make bench-logs` runs it, as root and in a network namespace of its
// own. The last line of its output is JSON.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	binary   = flag.String("lattice", "bin/lattice", "the `program` to measure")
	syslogNG = flag.String("syslog-ng", "build/syslog-ng", "`folder` into which Debian's syslog-ng-core is unpacked")
	bursts   = flag.Int("bursts", 7, "number of bursts of a million lines; 7 are 1 GB")
	searches = flag.Int("searches", 50, "number of random pieces of text to search for")
)

type result struct {
	LinesRatio       float64 `json:"lines_ratio_to_best_peer"`
	P99              float64 `json:"p99_ms"`
	SearchRatio      float64 `json:"search_ratio_to_rg"` // of all searches together
	Lost             int     `json:"lost"`
	WorstSearchRatio float64 `json:"worst_search_ratio_to_rg"`
	BesideFlood      float64 `json:"max_ms_beside_flood"`
}

func main() {
	flag.Parse()
	do := run
	if flag.NArg() > 0 {
		do = func() error { return write(flag.Arg(0)) }
	}
	if err := do(); err != nil {
		fmt.Fprintln(os.Stderr, "bench-logs:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	dir, err := os.MkdirTemp("", "lattice-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	l := &lattice{dir: dir, shared: filepath.Join(dir, "shared")}
	if err := errors.Join(setUpNetwork(), os.Chmod(dir, 0o755), generate(l.shared)); err != nil {
		return err
	}
	best, err := bestPeer(dir, burstFile(l.shared, 0))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.down()) }()
	var r result
	for _, step := range []func(*result) error{l.up, l.ship, l.countLost, l.search, l.delays} {
		if err := step(&r); err != nil {
			return err
		}
	}
	r.LinesRatio = round(l.rate / best)
	return json.NewEncoder(os.Stdout).Encode(r)
}

// setUpNetwork gives an empty network namespace an address and a default route.
func setUpNetwork() error {
	if routes, err := output("ip", "route"); err != nil || routes != "" {
		return errors.Join(err, errors.New("this needs an empty network namespace: use `make bench-logs`"))
	}
	_, err := output("sh", "-ec", `ip link add eth0 type veth peer name peer0; ip addr add 10.99.0.1/24 dev eth0
		for l in lo peer0 eth0; do ip link set $l up; done; ip route add default dev eth0`)
	return err
}

func output(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %q: %w: %s", name, args, err, exit.Stderr)
	}
	return string(out), err
}

// cpuSeconds returns the CPU time that processes have used, with that of the kernel for them.
func cpuSeconds(pids ...int) (sum float64) {
	for _, pid := range pids {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return math.NaN()
		}
		for _, field := range strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))[11:13] {
			ticks, _ := strconv.ParseFloat(field, 64)
			sum += ticks / 100
		}
	}
	return sum
}

func waitUntil(what string, is func() bool) error {
	for end := time.Now().Add(3 * time.Minute); !is(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("waited in vain until %s", what)
		}
	}
	return nil
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)-1))]
}

func round(x float64) float64 { return math.Round(100*x) / 100 }
