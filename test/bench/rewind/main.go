// Command rewind measures point-in-time recovery of a managed PostgreSQL with pgbench's tables. The last line of output is a JSON object.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

const (
	binary   = "bin/lattice"
	patience = 10 * time.Minute // for anything that should take a minute
)

type options struct{ mb, seconds, rounds, restores int }

// result is the last line of the output. What wasn't measured is null.
type result struct {
	Speed   *float64 `json:"pgbench_ratio"`
	Restore *float64 `json:"restore_ratio_to_dump"`
	Memory  *float64 `json:"extra_memory_mb"`
	Wrong   *int     `json:"wrong_restores"`
}

func main() {
	log.SetFlags(log.Ltime)
	var o options
	flag.IntVar(&o.mb, "mb", 2048, "the size of the database, in MiB; 0 leaves out the speed")
	flag.IntVar(&o.seconds, "seconds", 60, "how long each run of pgbench takes")
	flag.IntVar(&o.rounds, "rounds", 3, "how many runs of pgbench each database gets")
	flag.IntVar(&o.restores, "restores", 20, "how many random seconds are restored")
	flag.Parse()
	if o.mb < 0 || o.seconds < 1 || o.rounds < 1 || o.restores < 0 {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()

	var r result
	err := o.run(ctx, &r)
	if err := errors.Join(err, json.NewEncoder(os.Stdout).Encode(r)); err != nil {
		log.Fatal("bench-rewind: ", err)
	}
}

func (o options) run(ctx context.Context, r *result) (err error) {
	l, err := lab.New()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	m, err := startMachine(l)
	if err != nil {
		return err
	}
	defer m.client.Close()

	if o.mb > 0 {
		if err := m.measureSpeed(ctx, o, r); err != nil {
			return err
		}
	}
	if o.restores == 0 {
		return nil
	}
	return m.countWrongRestores(ctx, o.restores, r)
}

// A machine runs 'lattice up'. Its databases are in the project bench.
type machine struct {
	*lab.Host
	lab    *lab.Lab
	second *lab.Host // a cell, once the speed was measured
	client *client.Client
}

func startMachine(l *lab.Lab) (m *machine, err error) {
	m = &machine{lab: l}
	if m.Host, err = l.Add("a", ""); err != nil {
		return nil, err
	}
	if _, err := m.StartLattice(binary, "up"); err != nil {
		return nil, err
	}

	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	image, err := lab.DatabaseImage(append(servers, "postgres")[0])
	if err != nil {
		return nil, err
	}
	file := filepath.Join(l.Dir, "image.tar")
	if err := tarball.WriteToFile(file, name.MustParseReference("image"), image); err != nil {
		return nil, err
	}
	if _, err := m.script("ltc push %s cluster/postgres:first; ltc push %[1]s cluster/postgres:second", file); err != nil {
		return nil, err
	}

	m.client, err = m.Client()
	return m, err
}

// script runs commands of bash, which have the function ltc, and returns their output.
func (m *machine) script(format string, args ...any) (string, error) {
	text := `export LATTICE_PROJECT=bench; ltc() { "$0" "$@"; }; ` + fmt.Sprintf(format, args...)
	out, err := m.Output("bash", "-eo", "pipefail", "-c", text, binary)
	return strings.TrimSpace(out), err
}

// url returns a URL of a database that works on the machine.
func (m *machine) url(ctx context.Context, database string) (string, error) {
	password, err := m.script("ltc exec %s -- sh -c 'printf %%s $POSTGRES_PASSWORD'", database)
	if err != nil {
		return "", err
	}
	s, err := m.client.App(ctx, database+".bench")
	return fmt.Sprintf("postgresql://app:%s@%s/app?sslmode=disable", password, s.App.Address), err
}

func await(ctx context.Context, what string, isDone func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for !isDone() {
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("wait until %s: %w", what, ctx.Err())
		}
	}
	return nil
}

// awaitWindow waits until a database can be restored to the present.
func (m *machine) awaitWindow(ctx context.Context, database string) error {
	return await(ctx, database+" can be restored", func() bool {
		s, _ := m.client.Service(ctx, database+".bench") // the time limit reports a failure
		return s.Server != nil && s.Server.Recovery != nil && s.Server.Recovery.Windows.Contains(time.Now().Add(time.Hour))
	})
}

func moment(t time.Time) string { return t.Format(app.MomentLayout) }
