// Command start measures how long an app takes from `create` to the first answer through the router, beside `ctr run`
// of the same image to the first answer, in turns on the same machine; how long scaling to 100 instances takes; and how
// much memory lattice takes when idle and for each container. The last line of output is a JSON object.
//
// Both run in their own network namespace, with their own directories. ctr, containerd and the shim are built from the
// versions that go.mod pins, and use the runc that is bundled with lattice. ctr is given the easier task: the container
// has the host's network, no user namespace and no limits.
//
// With -base, an older build of lattice takes part, too.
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

func main() {
	log.SetFlags(0)
	runs := flag.Int("runs", 20, "how often each is started")
	base := flag.String("base", "", "an older lattice binary to compare with; empty: none")
	flag.Parse()
	if err := bench(*runs, *base); err != nil {
		log.Fatal("bench-start: ", err)
	}
}

const scaleRuns = 3 // a single one varies by a fifth

// result is the last line of the output.
type result struct {
	P50         float64 `json:"create_to_200_p50_ms"`
	P95         float64 `json:"create_to_200_p95_ms"`
	CtrP50      float64 `json:"ctr_p50_ms"`
	CtrP95      float64 `json:"ctr_p95_ms"`
	Ratio       float64 `json:"ratio"` // of the p50s
	IdleMB      float64 `json:"idle_rss_mb"`
	ScaleS      float64 `json:"scale_to_100_s"`
	OneAppMB    float64 `json:"per_container_one_app_mb"`
	ContainerMB float64 `json:"per_container_mb"` // each of another app

	// Ratios are our figure divided by the older build's.
	BaseP50       float64 `json:"base_p50_ms,omitempty"`
	BaseRatio     float64 `json:"base_ratio,omitempty"`
	BaseScale     float64 `json:"scale_base_ratio,omitempty"`
	BaseOneApp    float64 `json:"per_container_one_app_base_ratio,omitempty"`
	BaseContainer float64 `json:"per_container_base_ratio,omitempty"`
}

func bench(runs int, base string) (err error) {
	l, err := lab.New()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	hosts, err := l.AddAll("bench", "base")
	if err != nil {
		return err
	}

	fmt.Println("building ctr, containerd and the image")
	ours := &lattice{Host: hosts["bench"], binary: "bin/lattice"}
	peer := &ctr{Host: hosts["bench"], bin: filepath.Join(l.Dir, "bin")}
	contenders := []contender{ours, peer}
	older := &lattice{Host: hosts["base"], binary: base}
	if base != "" {
		contenders = append(contenders, older)
	}

	for _, c := range contenders {
		if err := c.up(); err != nil {
			return err
		}
	}

	var r result
	if r.IdleMB, err = ours.idle("Rss:"); err != nil {
		return err
	}

	times, err := race(contenders, runs)
	if err != nil {
		return err
	}

	r.P50 = at(times[0], 50)
	r.P95 = at(times[0], 95)
	r.CtrP50 = at(times[1], 50)
	r.CtrP95 = at(times[1], 95)
	r.Ratio = r.P50 / r.CtrP50
	fmt.Printf("\n%-34s %8s %8s\n", fmt.Sprintf("%d runs, milliseconds", runs), "p50", "p95")
	fmt.Printf("%-34s %8.0f %8.0f\n", "lattice: create to 200 by router", r.P50, r.P95)
	fmt.Printf("%-34s %8.0f %8.0f\n", "ctr run to 200", r.CtrP50, r.CtrP95)

	if base != "" {
		r.BaseP50 = at(times[2], 50)
		r.BaseRatio = r.P50 / r.BaseP50
		fmt.Printf("%-34s %8.0f %8.0f\n", "older build: create to 200", r.BaseP50, at(times[2], 95))
	}

	fmt.Printf("\nidle: %.0f MB resident\n", r.IdleMB)
	now, err := ours.crowd()
	if err != nil {
		return err
	}

	now.print("lattice")
	r.OneAppMB = now.oneAppMB
	r.ContainerMB = now.manyAppsMB
	scalers := []contender{scaler{ours}}

	if base != "" {
		then, err := older.crowd()
		if err != nil {
			return err
		}
		then.print("older build")
		r.BaseOneApp = r.OneAppMB / then.oneAppMB
		r.BaseContainer = r.ContainerMB / then.manyAppsMB
		scalers = append(scalers, scaler{older})
	}

	if times, err = race(scalers, scaleRuns); err != nil {
		return err
	}

	r.ScaleS = at(times[0], 50) / 1000
	fmt.Printf("lattice: from 1 to 100 instances in %.1f s\n", r.ScaleS)
	if base != "" {
		r.BaseScale = at(times[0], 50) / at(times[1], 50)
		fmt.Printf("older build: in %.1f s\n", at(times[1], 50)/1000)
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

func (f crowdFigures) print(name string) {
	fmt.Printf("%s: 100 instances of one app with %.2f MB each; 20 apps with %.2f MB each\n", name, f.oneAppMB, f.manyAppsMB)
}

// A contender starts apps.
type contender interface {
	up() error
	start(i int) (time.Duration, error) // until the first 200; leaves nothing running
}

// cleanupTime is the pause before each start. Otherwise a contender would pay for the previous contender's cleanup.
const cleanupTime = 500 * time.Millisecond

// race lets all contenders start apps in turn, after one warm-up each.
func race(all []contender, runs int) ([][]time.Duration, error) {
	times := make([][]time.Duration, len(all))
	for run := range runs + 1 {
		for i, c := range all {
			time.Sleep(cleanupTime)
			took, err := c.start(run)
			if err != nil {
				return nil, err
			}
			if run > 0 {
				times[i] = append(times[i], took)
			}
		}
	}

	return times, nil
}

// at returns a percentile, in milliseconds.
func at(ds []time.Duration, percent int) float64 {
	return float64(lab.Quantile(ds, float64(percent)/100).Microseconds()) / 1000
}
