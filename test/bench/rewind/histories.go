package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
)

const (
	phaseLength = 8 * time.Second
	readRows    = "SELECT count(*), sum(n) FROM numbers"
)

// A write is a commit of one row.
type write struct {
	began, confirmed time.Time
	rows             string // the result of readRows after it
}

// countWrongRestores writes in phases, between which the database restarts, fails over, is restored and is upgraded. It then restores
// random seconds of each phase. One that is refused is wrong, too.
func (m *machine) countWrongRestores(ctx context.Context, count int, r *result) error {
	var phases [][]write
	for _, event := range []struct {
		name   string
		happen func() error
	}{
		{"creation", m.createOnSecondCell},
		{"restart", m.command("ltc restart log")},
		{"failover", func() error { return m.failOver(ctx) }},
		{"restore", func() error {
			return m.command("ltc database restore log --yes --at " + moment(phases[1][len(phases[1])/2].began))()
		}},
		{"upgrade", m.command("ltc database upgrade log cluster/postgres:second")},
	} {
		log.Printf("writing after the %s", event.name)
		if err := event.happen(); err != nil {
			return err
		}
		writes, err := m.writeForAWhile(ctx)
		if err != nil {
			return err
		}
		phases = append(phases, writes)
	}

	wrong := 0
	for i := range count {
		writes := phases[i%len(phases)]
		span := writes[len(writes)-1].began.Sub(writes[0].confirmed) - time.Second
		at := writes[0].confirmed.Add(time.Second + rand.N(span)).Truncate(time.Second)

		got, err := m.script(`ltc database restore log --at %s --as past >&2; ltc database shell past -- -Atc '%s'
			ltc database remove past --delete-data --yes >&2; while ltc volumes | grep past >&2; do sleep 0.2; done`, moment(at), readRows)
		if want := rowsAt(writes, at); err != nil || !slices.Contains(want, got) {
			log.Printf("%s has %q (%v), and should have one of %q", moment(at), got, err, want)
			wrong++
		}
	}
	r.Wrong = &wrong
	return ctx.Err()
}

// rowsAt returns what the database may have had at a time: all that was confirmed, and perhaps the write that was under way.
func rowsAt(writes []write, at time.Time) []string {
	next := slices.IndexFunc(writes, func(w write) bool { return w.confirmed.After(at) })
	if writes[next].began.After(at) {
		return []string{writes[next-1].rows}
	}
	return []string{writes[next-1].rows, writes[next].rows}
}

func (m *machine) command(text string) func() error {
	return func() error {
		_, err := m.script("%s", text)
		return err
	}
}

func (m *machine) createOnSecondCell() (err error) {
	file := filepath.Join(m.lab.Dir, "token")
	token, err := m.script("ltc cell token")
	if err := errors.Join(err, os.WriteFile(file, []byte(token), 0o600)); err != nil {
		return err
	}
	if m.second, err = m.lab.Add("b", ""); err != nil {
		return err
	}
	if _, err := m.second.StartLattice(binary, "cell", "--join", m.Addr, "--token-file", file); err != nil {
		return err
	}

	return m.command(`ltc cell drain a; ltc database create log postgres --image cluster/postgres:first; ltc cell undrain a
		ltc volume set log --copies 1; ltc database shell log -- -c 'CREATE TABLE numbers (n bigint)'`)()
}

// failOver cuts off the database's machine once its copy has the archive of all writes. It plugs the machine in again afterwards.
func (m *machine) failOver(ctx context.Context) error {
	if err := m.command("sleep 2; ltc database recovery log on; sleep 5")(); err != nil { // that starts a round
		return err
	}

	archived := time.Now()
	err := await(ctx, "the copy is current", func() bool {
		volumes, _ := m.client.Volumes(ctx) // the time limit reports a failure
		return slices.ContainsFunc(volumes, func(v app.VolumeStatus) bool {
			return v.App == "log.bench" && len(v.CopyStatus) > 0 && v.CopyStatus[0].CurrentAt.After(archived)
		})
	})
	if err := errors.Join(err, m.second.SetCable(false)); err != nil {
		return err
	}

	err = await(ctx, "the failover is done", func() bool { return m.command("ltc volume failover --force log")() == nil })
	return errors.Join(err, m.second.SetCable(true))
}

func (m *machine) writeForAWhile(ctx context.Context) (writes []write, err error) {
	if err := m.awaitWindow(ctx, "log"); err != nil {
		return nil, err
	}
	url, err := m.url(ctx, "log")
	if err != nil {
		return nil, err
	}

	for len(writes) == 0 || time.Since(writes[0].confirmed) < phaseLength {
		w := write{began: time.Now()}
		if w.rows, err = m.script("psql -qAt '%s' -c 'INSERT INTO numbers VALUES (%d); %s'", url, rand.Int32(), readRows); err != nil {
			return nil, fmt.Errorf("write a row: %w", err)
		}
		w.confirmed = time.Now()
		writes = append(writes, w)
		time.Sleep(100 * time.Millisecond)
	}

	time.Sleep(2 * time.Second) // the last moments before a database gets other data aren't archived
	return writes, nil
}
