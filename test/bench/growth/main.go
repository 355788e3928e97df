// Command growth measures whether costs grow with what is idle. Two machines run 'lattice up' at the same time: one has a
// single project, and the other has 60 silent ones beside it. Both get the same deploys, and the same pages of the dashboard are open
// on both. The command also compares the CPU time of 'ltc help' with that of 'docker --help'.
//
// The CPU time of a machine is that of all of Lattice's processes, less what they use in the same time when nothing happens.
// That of ltc and the browser isn't included. The last line of output is a JSON object.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"lattice/test/lab"
)

const (
	// period is the length of each measurement. The intervals of most periodic work divide it.
	period = 30 * time.Second

	// watchTime is how long the brain watches a release for crashes, and a little more.
	watchTime = 65 * time.Second

	deploys = 15 // in a period
	windows = 12 // of the browser, for each machine; a single page would be lost in the noise
)

// result is the last line of the output.
type result struct {
	Deploy    float64 `json:"deploy_cpu_growth"`
	Dashboard float64 `json:"dashboard_cpu_growth"`
	CLI       float64 `json:"cli_cpu"`
}

func main() {
	log.SetFlags(0)
	binary := flag.String("lattice", "bin/lattice", "the binary to measure, with the link ltc beside it")
	docker := flag.String("docker", "docker", "Docker's client; if the PATH has another, the cheaper one counts")
	silent := flag.Int("projects", 60, "the number of silent projects")
	flag.Parse()

	r, err := bench(*binary, *docker, *silent)
	if err != nil {
		log.Fatal("bench-growth: ", err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		log.Fatal("bench-growth: ", err)
	}
}

func bench(binary, docker string, silent int) (r result, err error) {
	if binary, err = filepath.Abs(binary); err != nil {
		return r, err
	}
	l, err := lab.New()
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	fmt.Printf("starting one machine with a single project, and one with %d more\n", silent)
	machines, err := newPair(l, binary, silent)
	if err != nil {
		return r, err
	}

	settled := time.After(watchTime)
	if r.CLI, err = compareHelp(l, filepath.Join(filepath.Dir(binary), "ltc"), docker); err != nil {
		return r, err
	}
	<-settled

	before, err := machines.measure(func() error { return nil })
	if err != nil {
		return r, err
	}
	pages, err := machines.measurePages(l)
	if err != nil {
		return r, err
	}
	after, err := machines.measure(func() error { return nil })
	if err != nil {
		return r, err
	}
	deployed, err := machines.measure(machines.deployInTurns)
	if err != nil {
		return r, err
	}

	fmt.Printf("idle for %s: %s, and later %s\n", period, before, after)
	idle := usage{before.alone + after.alone, before.beside + after.beside, before.took + after.took}
	page, deploy := pages.each(windows, idle), deployed.each(deploys, idle)
	fmt.Printf("an open page for %s: %s\na deploy: %s\n", period, page, deploy)

	r.Dashboard, r.Deploy = page.growth(), deploy.growth()
	return r, nil
}

// usage has the CPU time of the two machines, and the time that has passed.
type usage struct{ alone, beside, took time.Duration }

// each returns the share of one of n equal pieces of work in what u has above idle.
func (u usage) each(n time.Duration, idle usage) usage {
	scaled := func(d time.Duration) time.Duration {
		return time.Duration(float64(d) * u.took.Seconds() / idle.took.Seconds())
	}
	return usage{alone: (u.alone - scaled(idle.alone)) / n, beside: (u.beside - scaled(idle.beside)) / n}
}

func (u usage) growth() float64 { return lab.Round(float64(u.beside) / float64(u.alone)) }

func (u usage) String() string {
	return fmt.Sprintf("%.1f ms alone, %.1f ms beside the silent projects", u.alone.Seconds()*1000, u.beside.Seconds()*1000)
}
