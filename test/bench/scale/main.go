// Command scale measures a brain with a thousand simulated cells. Each cell joins, has a certificate, follows the
// desired state and sends reports like a real cell, over mTLS. A simulated cell has no containers or logs, and neither
// gossips nor follows the routes: a thousand cells doing so would use more of the machine than everything else. The
// last line of the output is a JSON object.
//
// The brain runs in a separate process with a real store, and is measured through the kernel's accounting. All cells
// share another process. In the end, a new cluster of three brains places the same instances as the first step did.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) > 1 && os.Args[1] == "brain" {
		if err := runBrain(context.Background(), os.Args[2:]); err != nil {
			log.Fatal(err)
		}
		return
	}

	var b bench
	flag.IntVar(&b.cells, "cells", 1000, "how many cells there are")
	flag.IntVar(&b.first, "instances", 50_000, "how many instances are placed and measured")
	flag.IntVar(&b.most, "most", 250_000, "then the same again, until there are so many")
	flag.DurationVar(&b.limit, "limit", 5*time.Minute, "no further step is begun that would end after this time")
	flag.DurationVar(&b.window, "window", 20*time.Second, "how long idleness and churn are measured")
	flag.BoolVar(&b.three, "three", true, "compare with three brains")
	flag.BoolVar(&b.keep, "keep", false, "keep the brain's directory and its log")
	flag.StringVar(&b.base, "base", "", "this benchmark built from an older revision, to compare with; empty: none")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := b.run(ctx); err != nil {
		log.Fatal("bench-scale: ", err)
	}
}

type bench struct {
	cells, first, most int
	limit, window      time.Duration
	keep, three        bool
	base               string

	began  time.Time
	brain  *brain
	crowd  *crowd
	result result
}

// result is the last line of the output.
type result struct {
	Cells      int     `json:"cells"`
	Instances  int     `json:"instances"` // applies to the following fields, up to Most
	JoinS      float64 `json:"join_s"`
	PlaceS     float64 `json:"place_and_report_s"` // from the first create until all are reported as running
	RSSMB      float64 `json:"rss_mb"`
	IdleCPU    float64 `json:"idle_cpu_percent"` // of one core, with 20 requests a second
	QuietCPU   float64 `json:"no_requests_cpu_percent"`
	ChurnCPU   float64 `json:"churn_cpu_percent"` // while 1 % of the instances crash each minute
	IdleP99    float64 `json:"idle_api_p99_ms"`
	ChurnP99   float64 `json:"churn_api_p99_ms"`
	LossS      float64 `json:"cell_lost_to_replaced_s"` // one cell dies
	Most       int     `json:"most_instances"`
	MostRSSMB  float64 `json:"most_rss_mb"`
	MostPlaceS float64 `json:"most_place_and_report_s"` // of the last step
	MostIdle   float64 `json:"most_idle_cpu_percent"`
	MostChurn  float64 `json:"most_churn_cpu_percent"`
	MostP99    float64 `json:"most_churn_api_p99_ms"`

	ThreePlaceS float64 `json:"three_brains_place_and_report_s,omitempty"`
	ThreeSpeed  float64 `json:"three_brains_speed_ratio,omitempty"` // PlaceS divided by ThreePlaceS
	// ThreeExtraMB is the largest of three brains, with etcd, minus a single brain; without cells.
	ThreeExtraMB float64 `json:"three_brains_extra_rss_mb,omitempty"`

	// Our figures divided by the older build's.
	BaseRSS     float64 `json:"rss_base_ratio,omitempty"`
	BaseIdleCPU float64 `json:"idle_cpu_base_ratio,omitempty"`
	BasePlace   float64 `json:"place_and_report_base_ratio,omitempty"`
}

func (b *bench) run(ctx context.Context) (err error) {
	var older result
	if b.base != "" {
		if older, err = b.runBase(); err != nil {
			return fmt.Errorf("the older build: %w", err)
		}
	}

	b.began = time.Now()
	dir, err := os.MkdirTemp("", "lattice-scale-")
	if err != nil {
		return err
	}
	defer func() {
		if b.keep {
			fmt.Println("kept", dir)
		} else {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()

	emptyMB, err := b.runOne(ctx, filepath.Join(dir, "one"))
	if err == nil && b.three {
		err = b.runThree(ctx, dir, emptyMB)
	}
	if err != nil {
		return err
	}

	r := &b.result
	if b.base != "" {
		r.BaseRSS = r.RSSMB / older.RSSMB
		r.BaseIdleCPU = r.IdleCPU / older.IdleCPU
		r.BasePlace = r.PlaceS / older.PlaceS
	}
	return json.NewEncoder(os.Stdout).Encode(b.result)
}

// runOne measures a single brain, and returns the brain's memory before there are cells.
func (b *bench) runOne(ctx context.Context, dir string) (emptyMB float64, err error) {
	if b.brain, err = startBrain(dir, "127.0.0.1"); err != nil {
		return 0, err
	}
	defer b.brain.stop()

	time.Sleep(settleTime)
	emptyMB = b.brain.rss()
	b.crowd = &crowd{brain: b.brain}
	defer b.crowd.stop()

	if b.result.JoinS, err = b.join(ctx); err != nil {
		return 0, err
	}

	b.result.Cells = b.cells
	return emptyMB, b.steps(ctx)
}

// runBase lets the older build make the first step.
func (b *bench) runBase() (r result, err error) {
	fmt.Println("older build:")
	var out bytes.Buffer
	cmd := exec.Command(b.base, fmt.Sprint("-cells=", b.cells), fmt.Sprint("-instances=", b.first),
		fmt.Sprint("-most=", b.first), fmt.Sprint("-window=", b.window))
	cmd.Stdout = io.MultiWriter(os.Stdout, &out)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return r, err
	}

	fmt.Println("\nthis build:")
	text := bytes.TrimSpace(out.Bytes())
	err = json.Unmarshal(text[bytes.LastIndexByte(text, '\n')+1:], &r)
	return r, err
}

// join lets all cells join, and waits until they are alive.
func (b *bench) join(ctx context.Context) (seconds float64, err error) {
	start := time.Now()
	if err := b.crowd.join(ctx, b.cells); err != nil {
		return 0, err
	}
	if err := b.brain.until(ctx, "all cells are alive", func(s seen) bool { return s.alive == b.cells }); err != nil {
		return 0, err
	}

	seconds = time.Since(start).Seconds()
	fmt.Printf("%d cells joined and alive after %.1f s; brain %.0f MB\n", b.cells, seconds, b.brain.rss())
	return seconds, nil
}

// steps adds instances until the time is up.
func (b *bench) steps(ctx context.Context) error {
	for have := 0; have < b.most; {
		start := time.Now()
		step := min(b.first, b.most-have)
		place, err := b.place(ctx, have, step)
		if err != nil {
			return err
		}

		have += step
		m, err := b.measure(ctx, have)
		if err != nil {
			return err
		}

		fmt.Printf("%d instances: all placed and reported after %.1f s; brain %.0f MB; "+
			"idle %.1f %% of a core, API p99 %.1f ms; 1 %% crash a minute: %.1f %%, p99 %.1f ms\n",
			have, place, m.rss, m.idle.cpu, m.idle.p99, m.churn.cpu, m.churn.p99)
		r := &b.result
		r.Most = have
		r.MostPlaceS = place
		r.MostRSSMB = m.rss
		r.MostIdle = m.idle.cpu
		r.MostChurn = m.churn.cpu
		r.MostP99 = m.churn.p99

		if have == step {
			r.Instances = have
			r.PlaceS = place
			r.RSSMB = m.rss
			r.IdleCPU = m.idle.cpu
			r.IdleP99 = m.idle.p99
			r.ChurnCPU = m.churn.cpu
			r.ChurnP99 = m.churn.p99
			b.measureQuiet()
			if err := b.lose(ctx, have); err != nil {
				return err
			}
		}

		if left := b.limit - time.Since(b.began); left < time.Since(start)*3/2 {
			fmt.Printf("no time is left for another %d\n", step)
			break
		}
	}

	return nil
}

// perApp is the number of instances of each app.
const perApp = 100

// place creates apps with n more instances and waits until all are reported as running.
func (b *bench) place(ctx context.Context, have, n int) (float64, error) {
	start := time.Now()
	if err := b.brain.create(ctx, have/perApp, n/perApp, perApp); err != nil {
		return 0, err
	}
	fmt.Printf("%d apps created after %.1f s\n", n/perApp, time.Since(start).Seconds())
	err := b.brain.until(ctx, "all run", func(s seen) bool { return s.running == have+n })
	return time.Since(start).Seconds(), err
}

// settleTime is how long a brain gets to release the memory of a burst.
const settleTime = 5 * time.Second

type measured struct {
	rss         float64
	idle, churn load
}

// load is the brain's use of resources over a period.
type load struct{ cpu, p99 float64 }

func (b *bench) measure(ctx context.Context, have int) (m measured, err error) {
	time.Sleep(settleTime)
	if m.idle, err = b.watch(ctx, have); err != nil {
		return m, err
	}
	stop := b.crowd.crash(have / 100)
	defer stop()
	m.churn, err = b.watch(ctx, have)
	m.rss = b.brain.rss()
	return m, err
}

// watch measures a period in which the status of an app is requested 20 times a second.
func (b *bench) watch(ctx context.Context, have int) (load, error) {
	var took []time.Duration
	start := time.Now()
	cpu := b.brain.cpu()

	for i := 0; time.Since(start) < b.window; i++ {
		asked := time.Now()
		if _, err := b.brain.client.App(ctx, appName(i*7919%(have/perApp))); err != nil {
			return load{}, err
		}
		took = append(took, time.Since(asked))
		time.Sleep(50*time.Millisecond - time.Since(asked))
	}

	used := b.brain.cpu() - cpu
	slices.Sort(took)
	return load{100 * used.Seconds() / time.Since(start).Seconds(), float64(took[len(took)*99/100].Microseconds()) / 1000}, nil
}

// measureQuiet measures a period in which only the cells talk to the brain.
func (b *bench) measureQuiet() {
	start := time.Now()
	cpu := b.brain.cpu()
	time.Sleep(b.window)
	b.result.QuietCPU = 100 * (b.brain.cpu() - cpu).Seconds() / time.Since(start).Seconds()
	fmt.Printf("without requests of users: %.1f %% of a core\n", b.result.QuietCPU)
}

// lose kills a cell and waits until its instances run elsewhere.
func (b *bench) lose(ctx context.Context, have int) error {
	start := time.Now()
	lost := b.crowd.lose()
	err := b.brain.until(ctx, "the lost cell's instances run elsewhere", func(s seen) bool { return s.alive < b.cells && s.running == have })
	b.result.LossS = time.Since(start).Seconds()
	fmt.Printf("a cell with %d instances died: they ran elsewhere after %.1f s\n", lost, b.result.LossS)
	return err
}
