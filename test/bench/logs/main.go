// Command logs measures Lattice's logs: lines a second and core beside rsyslog and syslog-ng, the delay until `ltc
// logs` shows a line, and searches beside ripgrep. `make bench-logs` runs this command as root. The last line of output
// is JSON.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"lattice/test/lab"
)

var (
	binary   = flag.String("lattice", "bin/lattice", "the `program` to measure")
	syslogNG = flag.String("syslog-ng", "build/syslog-ng", "`directory` into which Debian's syslog-ng-core is unpacked")
	bursts   = flag.Int("bursts", 7, "number of bursts of a million lines; 7 are 1 GB")
	searches = flag.Int("searches", 50, "number of random pieces of text to search for")
	flood    = flag.Bool("only-flood", false, "only measure the delay beside an app that writes without end")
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
	if *flood {
		*bursts = 1
	}
	hosts, err := lab.New()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hosts.Close()) }()

	h, err := hosts.Add("bench", "")
	if err != nil {
		return err
	}

	l := &lattice{Host: h, shared: filepath.Join(hosts.Dir, "shared")}
	if err := errors.Join(os.Chmod(hosts.Dir, 0o755), generate(l.shared)); err != nil {
		return err
	}

	var r result
	if *flood {
		if err := l.up(&r); err != nil {
			return err
		}
		return l.delayBesideFlood(&r)
	}

	best, err := bestPeer(h, hosts.Dir, burstFile(l.shared, 0))
	if err != nil {
		return err
	}

	for _, step := range []func(*result) error{l.up, l.ship, l.countLost, l.search, l.delayAlone, l.delayBesideFlood} {
		if err := step(&r); err != nil {
			return err
		}
	}

	r.LinesRatio = lab.Round(l.rate / best)
	return json.NewEncoder(os.Stdout).Encode(r)
}

func waitUntil(what string, is func() bool) error {
	for end := time.Now().Add(3 * time.Minute); !is(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("waited in vain until %s", what)
		}
	}
	return nil
}
