package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"lattice/test/lab"

	"github.com/spf13/pflag"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/notify"
	brainserver "lattice/node/brain"
	"lattice/node/config"
)

// brain is the measured process.
type brain struct {
	proc    *exec.Cmd
	client  *client.Client
	in      io.Closer
	telling sync.Mutex
	crowd   *json.Encoder // receives simulated changes of membership
	url     string
	ca      string
}

// startBrain creates dir and starts a brain that listens on, and is named after, a loopback address.
func startBrain(dir, ip string, flags ...string) (*brain, error) {
	data := filepath.Join(dir, "data")
	if err := errors.Join(os.MkdirAll(data, 0o700), config.Names{Brain: "brain-" + strings.ReplaceAll(ip, ".", "-")}.Save(data)); err != nil {
		return nil, err
	}

	self, err := os.Executable()
	if err != nil {
		return nil, err
	}

	b := &brain{proc: exec.Command(self, append([]string{"brain", "--data-dir", data, "--state-dir", filepath.Join(dir, "state"),
		"--advertise", ip, "--api", ip + ":0", "--gossip", ip + ":0", "--http", ip + ":0", "--log-level", "warn"}, flags...)...)}
	log, err := os.Create(filepath.Join(dir, "brain.log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()

	b.proc.Stderr = log
	out, err := b.proc.StdoutPipe()
	if err != nil {
		return nil, err
	}

	in, err := b.proc.StdinPipe()
	if err != nil {
		return nil, err
	}

	b.in = in
	b.crowd = json.NewEncoder(in)
	if err := b.proc.Start(); err != nil {
		return nil, fmt.Errorf("start the brain: %w", err)
	}

	var at brainserver.Ready
	if err := json.NewDecoder(out).Decode(&at); err != nil {
		b.stop()
		said, _ := os.ReadFile(filepath.Join(dir, "brain.log"))
		return nil, fmt.Errorf("the brain doesn't come up: %w: %s", err, said)
	}

	b.url = at.API
	b.ca = at.CA
	b.client, err = client.New(client.Config{URL: at.API, Token: at.Token, CA: at.CA})
	return b, err
}

// profileTo names the file for a CPU profile of each brain. Its process ID is appended.
const profileTo = "SCALE_PROFILE"

// runBrain runs the measured process: a brain that reads changes of membership from
// standard input instead of gossip.
func runBrain(ctx context.Context, args []string) error {
	flags := pflag.NewFlagSet("brain", pflag.ContinueOnError)
	config.AddBrainFlags(flags)
	if err := flags.Parse(args); err != nil {
		return err
	}

	cfg, err := config.Brain(flags, "")
	if err != nil {
		return err
	}

	if path := os.Getenv(profileTo); path != "" {
		f, err := os.Create(fmt.Sprint(path, ".", os.Getpid()))
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}

	signal.Ignore(os.Interrupt, syscall.SIGTERM) // the parent process stops it
	ctx, stop := context.WithCancel(ctx)
	c := new(listed)
	go func() {
		c.read(os.Stdin)
		stop() // the parent process has ended
	}()
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: cfg.LogLevel}))
	return brainserver.RunSimulation(ctx, c.list, cfg, "bench", log, func(r brainserver.Ready) { _ = json.NewEncoder(os.Stdout).Encode(r) })
}

// listed holds the current members.
type listed struct {
	mu      sync.Mutex // guards what follows
	cells   []app.Cell // by ID
	changed notify.Broadcast
}

func (l *listed) read(from io.Reader) {
	for d := json.NewDecoder(from); ; {
		var c app.Cell
		if d.Decode(&c) != nil {
			return
		}

		l.mu.Lock()
		i, found := slices.BinarySearchFunc(l.cells, c.ID, func(c app.Cell, id string) int { return strings.Compare(c.ID, id) })
		if found {
			l.cells = slices.Delete(l.cells, i, i+1)
		}
		if c.State != app.CellDead {
			l.cells = slices.Insert(l.cells, i, c)
		}
		l.changed.Notify()
		l.mu.Unlock()
	}
}

func (l *listed) list() ([]app.Cell, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.cells), l.changed.Changed()
}

// announceCell reports the state of a cell, in place of gossip.
func (b *brain) announceCell(c app.Cell) error {
	b.telling.Lock()
	defer b.telling.Unlock()
	return b.crowd.Encode(c)
}

func (b *brain) stop() {
	_ = b.in.Close() // ends it
	_ = b.proc.Wait()
}

// rss returns the resident memory in MB, including etcd's.
func (b *brain) rss() float64 {
	pid := strconv.Itoa(b.proc.Process.Pid)
	sum := 0.0
	all, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
	for _, file := range all {
		data, _ := os.ReadFile(file) // the process may have ended
		status := string(data)
		_, rest, ok := strings.Cut(status, "\nVmRSS:")
		if ok && (strings.Contains(status, "\nPid:\t"+pid+"\n") || strings.Contains(status, "\nPPid:\t"+pid+"\n")) {
			kb, _ := strconv.Atoi(strings.Fields(rest)[0])
			sum += float64(kb) / 1024
		}
	}
	return sum
}

// cpu returns the CPU time used so far.
func (b *brain) cpu() time.Duration {
	used, _ := lab.CPUTime(b.proc.Process.Pid) // if it has died, the next request says so
	return used
}

// seen is the state of all cells according to the brain.
type seen struct{ alive, running int }

// until waits until the brain's state fulfils a condition.
func (b *brain) until(ctx context.Context, what string, ok func(seen) bool) error {
	const patience = 5 * time.Minute
	for start, told := time.Now(), time.Now(); ; time.Sleep(500 * time.Millisecond) {
		cells, err := b.client.Cells(ctx)
		if err != nil {
			return err
		}

		var s seen
		for _, c := range cells {
			s.running += c.Running
			if c.State == app.CellAlive {
				s.alive++
			}
		}

		if ok(s) {
			return nil
		}
		if time.Since(start) > patience {
			return fmt.Errorf("not within %s: %s: %d cells alive, %d instances running", patience, what, s.alive, s.running)
		}
		if time.Since(told) > 10*time.Second {
			told = time.Now()
			fmt.Printf("… %d cells alive, %d instances running\n", s.alive, s.running)
		}
	}
}

func appName(i int) string { return fmt.Sprintf("app-%05d", i) }

// create creates n apps, from number first on.
func (b *brain) create(ctx context.Context, first, n, instances int) error {
	const atOnce = 16
	todo := make(chan int)
	failed := make(chan error, atOnce)
	var workers sync.WaitGroup

	for range atOnce {
		workers.Go(func() {
			for i := range todo {
				if err := b.createOne(ctx, app.App{
					Name:  appName(i),
					Spec:  app.Spec{Image: "lattice/hello", MemoryMB: 128, Ports: []int{8080}},
					Scale: app.Scale{Instances: instances},
				}); err != nil {
					failed <- err
					return
				}
			}
		})
	}

	var err error
	for i := first; i < first+n && err == nil; i++ {
		select {
		case todo <- i:
		case err = <-failed:
		}
	}
	close(todo)
	workers.Wait()
	return err
}

// createOne creates an app. It retries if the brain can't be reached, which happens on an
// overloaded machine.
func (b *brain) createOne(ctx context.Context, a app.App) error {
	for tries := 1; ; tries++ {
		_, err := b.client.CreateApp(ctx, a)
		switch {
		case tries > 1 && errors.Is(err, app.ErrExists):
			return nil
		case tries == 5 || !errors.Is(err, app.ErrUnavailable):
			return err
		}
	}
}
