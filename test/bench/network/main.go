// Command network measures throughput and latency between two apps, on one cell
// and on two, beside two network namespaces that are joined by a cable and two
// containers on Docker's bridge, in turns on the same machine. It also measures
// how long a name lookup takes in a container, and connecting to an app's stable
// address beside connecting to the instance. The last line it prints is one JSON
// object.
//
// Everything runs in network namespaces of its own: two machines with a cell
// each, and one with a Docker daemon that has a folder of its own. The two ends of
// each measurement share the machine's processors. Start reading at bench.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	log.SetFlags(0)
	rounds := flag.Int("rounds", 21, "how often each is measured")
	each := flag.Duration("each", 700*time.Millisecond, "how long data is sent in each round")
	flag.Parse()
	var err error
	switch args := flag.Args(); {
	case len(args) == 1 && args[0] == "serve":
		err = serve()
	case len(args) > 1 && args[0] == "measure":
		err = json.NewEncoder(os.Stdout).Encode(measure(args[1:], *each))
	default:
		err = bench(*rounds, *each)
	}
	if err != nil {
		log.Fatal("bench-network: ", err)
	}
}

// result is the last line of the output.
type result struct {
	SameCell float64 `json:"same_cell_ratio_to_bridge"` // throughput
	Tunnel   float64 `json:"tunnel_mbit"`
	Lookup   float64 `json:"name_lookup_us"`
	Connect  float64 `json:"connect_us_ratio_to_direct"`
}

// A client runs the measuring program where a connection begins.
type client struct {
	name    string
	command func(args ...string) *exec.Cmd
	target  []string // addresses to connect to in turn; the first is also sent data
}

func bench(rounds int, each time.Duration) (err error) {
	dir, err := os.MkdirTemp("", "lattice-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	agent := filepath.Join(dir, "agent")
	build := exec.Command("go", "build", "-o", agent, "./test/bench/network")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the measuring program: %w: %s", err, out)
	}
	l, err := newLab(dir, agent)
	defer l.close()
	if err != nil {
		return err
	}
	fmt.Println("starting two cells and Docker")
	var clients []client
	for _, start := range []func() ([]client, error){l.startBare, l.startDocker, l.startLattice} {
		more, err := start()
		if err != nil {
			return err
		}
		clients = append(clients, more...)
	}
	all := map[string][]sample{}
	for range rounds {
		for _, c := range clients {
			out, err := c.command(append([]string{"-each", each.String(), "measure"}, c.target...)...).Output()
			var s sample
			if err = errors.Join(err, json.Unmarshal(out, &s)); err != nil || s.Error != "" {
				return fmt.Errorf("%s: %w %s", c.name, err, s.Error)
			}
			all[c.name] = append(all[c.name], s)
		}
	}
	fmt.Printf("\n%-34s %10s %10s %10s\n", fmt.Sprintf("medians of %d rounds", rounds), "Mbit/s", "reply µs", "connect µs")
	for _, c := range clients {
		fmt.Printf("%-34s %10.0f %10.1f %10.1f\n", c.name, median(all[c.name], sample.mbit), median(all[c.name], sample.reply), median(all[c.name], sample.connect))
	}
	same := all[sameCell]
	r := result{Tunnel: median(all[twoCells], sample.mbit), Lookup: median(same, func(s sample) float64 { return s.LookupUS })}
	r.SameCell = median(same, sample.mbit) / median(all[dockerBridge], sample.mbit)
	r.Connect = median(same, func(s sample) float64 { return s.ConnectUS[0] / s.ConnectUS[1] })
	fmt.Println()
	return json.NewEncoder(os.Stdout).Encode(r)
}

func median(all []sample, of func(sample) float64) float64 {
	var values []float64
	for _, s := range all {
		values = append(values, of(s))
	}
	return middle(values)
}

func middle(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

// command runs a command to its end.
func command(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
