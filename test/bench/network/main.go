// Command network measures throughput and latency between two apps, on one cell and on two, beside two network
// namespaces that are joined by a cable and two containers on Docker's bridge, in turns on the same machine. The
// command also measures how long a name lookup takes in a container, and connecting to an app's stable address beside
// connecting to the instance. The last line of output is a JSON object.
//
// Everything runs in separate network namespaces: two machines with a cell each, and a third with a Docker daemon that
// has a separate directory. The two ends of each measurement share the machine's processors. Start reading at bench.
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
	"time"

	"lattice/test/lab"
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
	l := &setup{}
	if l.Lab, err = lab.New(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	if l.hosts, err = l.AddAll("a", "b", "c", "docker"); err != nil {
		return err
	}

	l.agent = filepath.Join(l.Dir, "agent")
	build := lab.Run("env", "CGO_ENABLED=0", "go", "build", "-o", l.agent, "./test/bench/network")
	if err := errors.Join(build, l.cable("b", 1), l.cable("c", 2)); err != nil {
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
		fmt.Printf("%-34s %10.0f %10.1f %10.1f\n", c.name, medianOf(all[c.name], sample.mbit),
			medianOf(all[c.name], sample.reply), medianOf(all[c.name], sample.connect))
	}

	same := all[sameCell]
	r := result{Tunnel: medianOf(all[twoCells], sample.mbit), Lookup: medianOf(same, func(s sample) float64 { return s.LookupUS })}
	r.SameCell = medianOf(same, sample.mbit) / medianOf(all[dockerBridge], sample.mbit)
	r.Connect = medianOf(same, func(s sample) float64 { return s.ConnectUS[0] / s.ConnectUS[1] })
	fmt.Println()
	return json.NewEncoder(os.Stdout).Encode(r)
}

func medianOf(all []sample, of func(sample) float64) float64 {
	var values []float64
	for _, s := range all {
		values = append(values, of(s))
	}
	return lab.Median(values)
}
