package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// A trio is three machines that are brain and cell. The machines run PostgreSQL with automatic failover, and on each a
// web app that connects to the database by name.
type trio struct {
	hosts  []*lab.Host
	client *client.Client // of the first host
}

// measureFailovers cuts off the database's machine while a client on another machine writes 100 rows a second. The
// results are the median time until the database answers again, and the longest time of acknowledged writes that are
// lost.
func measureFailovers(ctx context.Context, binary string, rounds int) (failoverS, lostS float64, err error) {
	l, err := lab.New()
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	t, err := startTrio(l, binary, func(name string, args ...string) (*lab.Host, error) {
		h, err := l.Add(name, "")
		if err != nil {
			return h, err
		}
		_, err = h.StartLattice(binary, args...)
		return h, err
	})
	if err != nil {
		return 0, 0, err
	}
	defer t.client.Close()

	var failovers []float64
	for i := range rounds {
		failover, lost, err := t.failOver(ctx)
		if err != nil {
			return 0, 0, fmt.Errorf("cut %d: %w", i+1, err)
		}
		fmt.Printf("cut %d: PostgreSQL answers after %.1f s, and lacks %.1f s of writes\n", i+1, failover.Seconds(), lost.Seconds())
		failovers = append(failovers, failover.Seconds())
		lostS = max(lostS, lost.Seconds())
	}
	return lab.Median(failovers), lostS, nil
}

// startTrio calls start to add each machine and run Lattice on it.
func startTrio(l *lab.Lab, binary string, start func(name string, args ...string) (*lab.Host, error)) (*trio, error) {
	first, err := start("m1", "up", "--domain", "bench.test")
	if err != nil {
		return nil, err
	}

	t := &trio{hosts: []*lab.Host{first}}
	file := filepath.Join(l.Dir, "file")
	for _, name := range []string{"m2", "m3"} {
		token, err := first.Output(binary, "token", "create", "--brain")
		if err := errors.Join(err, os.WriteFile(file, []byte(token), 0o600)); err != nil {
			return nil, err
		}

		h, err := start(name, "up", "--join", first.Addr, "--token-file", file)
		if err != nil {
			return nil, err
		}
		t.hosts = append(t.hosts, h)
	}

	img, err := lab.PostgresImage()
	if err != nil {
		return t, err
	}
	if err := tarball.WriteToFile(file, name.MustParseReference("postgres:bench"), img); err != nil {
		return t, err
	}

	for _, args := range [][]string{
		{"create", "db", "--image-file", file, "-m", "0", "--no-routes", "-v", "data:" + lab.PostgresData},
		{"create", "site", "--image-file", file, "--global", "--ports", "80", "--", "guestbook"},
		{"volumes", "set", "db", "--copies=2", "--failover=auto"},
	} {
		if err := first.Run(binary, args...); err != nil {
			return t, err
		}
	}

	t.client, err = first.Client()
	return t, err
}

// database returns the database's instance if all machines are well, and it would fail over.
func (t *trio) database(ctx context.Context) (in app.Instance, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	brains, err1 := t.client.Brains(ctx)
	volumes, err2 := t.client.Volumes(ctx)
	db, err3 := t.client.App(ctx, "db")
	if err := errors.Join(err1, err2, err3); err != nil {
		return in, err
	}

	behind := func(c app.CopyStatus) bool { return time.Since(c.CurrentAt) > 2*app.CopyInterval }
	if app.SpareBrains(brains) < 1 || len(db.Instances) != 1 || db.Instances[0].StateText() != "RUNNING" || len(volumes) != 1 ||
		!volumes[0].Handover.Leased || len(volumes[0].CopyStatus) != 2 || slices.ContainsFunc(volumes[0].CopyStatus, behind) {
		return in, fmt.Errorf("not ready for a failover: %+v, %+v, %+v", brains, db.Instances, volumes)
	}
	return db.Instances[0], nil
}

// awaitDatabase repeats database for up to two minutes.
func (t *trio) awaitDatabase(ctx context.Context) (app.Instance, error) {
	db, err := t.database(ctx)
	for attempt := 0; err != nil; db, err = t.database(ctx) {
		attempt++
		if attempt > 120 || !backoff.Sleep(ctx, time.Second) {
			return db, err
		}
	}
	return db, nil
}

// failOver measures one failover.
func (t *trio) failOver(ctx context.Context) (took, lost time.Duration, err error) {
	db, err := t.awaitDatabase(ctx)
	if err != nil {
		return 0, 0, err
	}

	i := slices.IndexFunc(t.hosts, func(h *lab.Host) bool { return h.Name == db.Cell })
	victim, other := t.hosts[i], t.hosts[(i+1)%len(t.hosts)]
	stop, err := writeRows(other, db.IP)
	if err != nil {
		return 0, 0, err
	}

	backoff.Sleep(ctx, app.CopyInterval+rand.N(app.CopyInterval)) // so that the cut has no fixed phase to the copies
	err = victim.SetCable(false)
	cut := time.Now()
	defer func() { err = errors.Join(err, victim.SetCable(true)) }()

	last, answered, failed := firstAnswer(ctx, other)
	acknowledged := stop()
	if err := errors.Join(err, failed); err != nil {
		return 0, 0, err
	}

	kept := slices.IndexFunc(acknowledged, func(r row) bool { return r.id > last }) // the first lost row
	switch {
	case len(acknowledged) == 0 || kept == 0:
		return 0, 0, fmt.Errorf("of %d acknowledged rows, none is left", len(acknowledged))
	case kept > 0:
		lost = acknowledged[len(acknowledged)-1].at.Sub(acknowledged[kept-1].at)
	}
	return answered.Sub(cut), lost, nil
}

// lastRow asks the database for its highest ID, through a machine's router and the web app.
func lastRow(ctx context.Context, h *lab.Host) (int, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://site.bench.test/cgi-bin/last.cgi", nil)
	if err != nil {
		return 0, err
	}

	resp, err := (&http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return h.Dial(ctx, network, h.Addr+":80")
		},
	}).RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // a part isn't a number
	return strconv.Atoi(strings.TrimSpace(string(body)))
}

// firstAnswer calls lastRow five times a second until that succeeds. It doesn't wait for earlier attempts, which may hang.
func firstAnswer(ctx context.Context, h *lab.Host) (last int, at time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()

	var attempts sync.WaitGroup
	var mu sync.Mutex // guards the results
	err = errors.New("no attempt has ended")
	for backoff.Sleep(ctx, 200*time.Millisecond) {
		attempts.Go(func() {
			id, failed := lastRow(ctx, h)
			mu.Lock()
			defer mu.Unlock()

			if ctx.Err() != nil {
				return
			}

			last = id
			at = time.Now()
			err = failed
			if err == nil {
				cancel()
			}
		})
	}
	attempts.Wait()
	return last, at, err
}

// A row is a write that PostgreSQL has acknowledged.
type row struct {
	id int
	at time.Time
}

// writeRows inserts 100 rows a second from a machine, each in a transaction of its own, until stop is called.
func writeRows(from *lab.Host, ip string) (stop func() []row, err error) {
	psql := from.Command("psql", "-h", ip, "-U", "postgres", "-qAt")
	in, err1 := psql.StdinPipe()
	out, err2 := psql.StdoutPipe()
	if err := errors.Join(err1, err2, psql.Start()); err != nil {
		return nil, err
	}

	var rows []row
	var writing sync.WaitGroup
	writing.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for answers := bufio.NewScanner(out); ; <-tick.C {
			if _, err := io.WriteString(in, "insert into visits default values returning id;\n"); err != nil || !answers.Scan() {
				return
			}
			id, _ := strconv.Atoi(answers.Text())
			rows = append(rows, row{id, time.Now()})
		}
	})

	return func() []row {
		_ = psql.Process.Kill() // psql may have lost the connection already
		writing.Wait()
		_ = psql.Wait()
		return rows
	}, nil
}
