// Command images measures how long an image of 200 MB in 10 layers takes to be pulled and unpacked, by lattice and by
// ctr, on one cell and on three at once; and how much of the image leaves the registry for three cells. The last line
// of output is a JSON object. The CPU time that a pull costs the cell, and ctr's containerd, is measured too, because
// other load on the machine affects CPU time least.
//
// Everything runs in network namespaces on a single machine: the registry, the brain, and three hosts, each with a cell
// and a separate containerd for ctr, built from the version that go.mod pins. Each round uses a new image of random
// bytes, so nothing is cached. Lattice's time is from `create` until all instances have failed because the image has no
// command, which is the first thing that happens after the pull. This time includes the request, the choice of the
// digest, the placement and the report.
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
	layerCount = 10
	layerBytes = 20 << 20
)

var ctrSyncs = flag.Bool("sync", false, "let ctr wait until the unpacked layers are on the disk, as lattice does")

func main() {
	log.SetFlags(0)
	rounds := flag.Int("rounds", 7, "how often each is measured")
	flag.Parse()
	if err := bench(*rounds); err != nil {
		log.Fatal("bench-images: ", err)
	}
}

// result is the last line of the output.
type result struct {
	One      float64 `json:"lattice_one_cell_s"`
	CtrOne   float64 `json:"ctr_one_s"`
	Three    float64 `json:"lattice_three_cells_s"`
	CtrThree float64 `json:"ctr_three_s"`

	PullRatio  float64 `json:"pull_ratio_to_ctr"`
	ThreeRatio float64 `json:"three_cells_ratio"`
	CPURatio   float64 `json:"cell_cpu_ratio_to_ctr"` // of the first cell, when pulling alone
	// Upstream is the data that left the registry for three cells, relative to the image's size.
	Upstream float64 `json:"upstream_ratio"`
}

func bench(rounds int) (err error) {
	l, err := lab.New()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	hosts, err := l.AddAll("brain", "c1", "c2", "c3", "reg")
	if err != nil {
		return err
	}

	reg, err := newRegistry(hosts["reg"])
	if err != nil {
		return err
	}

	fmt.Println("building ctr and containerd, starting a brain and three cells")
	ours := &lattice{dir: l.Dir, hosts: hosts}
	peer := &ctr{bin: filepath.Join(l.Dir, "bin"), hosts: hosts}
	for _, c := range []contender{ours, peer} {
		if err := c.up(); err != nil {
			return err
		}
	}

	took, busy := map[string][]float64{}, map[string][]float64{}
	var upstream []float64
	for round := range rounds {
		for _, n := range []int{1, 3} {
			for _, c := range []contender{peer, ours} {
				image, size, err := reg.fresh(fmt.Sprintf("bench/%s-%d-%d", c.name(), n, round))
				if err != nil {
					return err
				}

				before, err1 := lab.CPUTime(c.cell())
				t, err := c.pull(image, n)
				after, err2 := lab.CPUTime(c.cell())
				cpu := after - before
				if err = errors.Join(err, err1, err2, c.forget(image, n)); err != nil {
					return fmt.Errorf("%s on %d: %w", c.name(), n, err)
				}

				left := float64(reg.left.Load()) / float64(size)
				fmt.Printf("round %d: %-7s on %d: %6.2f s, %.2f s of processor on the first, %.2f of the image left the registry\n",
					round+1, c.name(), n, t.Seconds(), cpu.Seconds(), left)
				if n == 1 {
					busy[c.name()] = append(busy[c.name()], cpu.Seconds())
				}
				took[fmt.Sprint(c.name(), n)] = append(took[fmt.Sprint(c.name(), n)], t.Seconds())
				if n == 3 && c == contender(ours) {
					upstream = append(upstream, left)
				}
			}
		}
	}

	r := result{
		One:      lab.Median(took["lattice1"]),
		CtrOne:   lab.Median(took["ctr1"]),
		Three:    lab.Median(took["lattice3"]),
		CtrThree: lab.Median(took["ctr3"]),
		Upstream: lab.Median(upstream),
	}
	r.PullRatio = r.One / r.CtrOne
	r.ThreeRatio = r.Three / r.CtrThree
	r.CPURatio = lab.Median(busy["lattice"]) / lab.Median(busy["ctr"])
	fmt.Println()
	return json.NewEncoder(os.Stdout).Encode(r)
}

// A contender pulls images on one or three hosts.
type contender interface {
	name() string
	up() error
	pull(image string, hosts int) (time.Duration, error)
	cell() int // the process that pulls on the first host
	forget(image string, hosts int) error
}
