package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/api/client"
	"lattice/app"
	"lattice/test/lab"
)

const patience = 2 * time.Minute // for anything that should take seconds

// A machine runs 'lattice up'.
type machine struct {
	*lab.Host
	pid     int
	client  *client.Client
	browser http.Client
}

func startMachine(l *lab.Lab) (m *machine, err error) {
	m = &machine{}
	if m.Host, err = l.Add("a", ""); err != nil {
		return nil, err
	}
	if m.pid, err = m.StartLattice(binary, "up"); err != nil {
		return nil, err
	}

	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	postgres, postgresErr := lab.DatabaseImage(append(servers, "postgres")[0])
	python, pythonErr := lab.FlaskImage()
	if err := errors.Join(postgresErr, pythonErr); err != nil {
		return nil, err
	}
	for ref, image := range map[string]v1.Image{"cluster/postgres": postgres, "cluster/python": python} {
		file := filepath.Join(l.Dir, "image.tar")
		if err := errors.Join(tarball.WriteToFile(file, name.MustParseReference("image"), image), m.Run(binary, "push", file, ref)); err != nil {
			return nil, err
		}
	}

	toRouter := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return m.Dial(ctx, network, m.Addr+":80")
	}
	m.browser = http.Client{Timeout: patience, Transport: &http.Transport{DialContext: toRouter, DisableKeepAlives: true}}
	m.client, err = m.Client()
	return m, err
}

// script runs commands of bash, which have the function ltc, and returns their output.
func (m *machine) script(text string, args ...string) (string, error) {
	return m.Output("bash", append([]string{"-eo", "pipefail", "-c", `ltc() { "$0" "$@"; }; ` + text, binary}, args...)...)
}

// createDatabase creates the database db in a project, and returns a URL that works on the machine.
func (m *machine) createDatabase(ctx context.Context, project string) (string, error) {
	if err := m.Run(binary, "service", "create", "db."+project, "postgres", "--image", "cluster/postgres"); err != nil {
		return "", err
	}
	return m.databaseURL(ctx, project)
}

func (m *machine) databaseURL(ctx context.Context, project string) (string, error) {
	password, err := m.Output(binary, "exec", "db."+project, "--", "sh", "-c", "printf %s $POSTGRES_PASSWORD")
	if err != nil {
		return "", err
	}
	s, err := m.client.App(ctx, "db."+project)
	return fmt.Sprintf("postgresql://app:%s@%s/app", password, s.App.Address), err
}

// createProject creates the web app, and a database of about mb MiB.
func (m *machine) createProject(ctx context.Context, project string, mb int) error {
	const scaleMB = 15 // pgbench's unit

	log.Printf("filling a database of %d MiB", mb)
	if err := m.Run(binary, "volume", "set", "--project", project, "--snapshots", "on"); err != nil {
		return err
	}
	url, err := m.createDatabase(ctx, project)
	if err != nil {
		return err
	}

	_, err = m.script(`pgbench -iq -s $3 $2
		psql -c CHECKPOINT $2
		ltc database bind web.$1 db.$1
		ltc create web.$1 cluster/python -- python -c "$4"`, project, url, fmt.Sprint((mb+scaleMB/2)/scaleMB), lab.VisitsApp)
	return err
}

// fork makes a fork, and returns the time from the command to the first committed write through its URL.
func (m *machine) fork(ctx context.Context, parent, project string) (f app.ForkStatus, took time.Duration, err error) {
	began := time.Now()
	printed, err := m.Output(binary, "fork", "add", parent, project, "-o", "json")
	if err != nil {
		return f, 0, err
	}
	if err := json.Unmarshal([]byte(printed), &f); err != nil || len(f.URLs) == 0 {
		return f, 0, errors.Join(err, fmt.Errorf("the fork %s has no URL", project))
	}

	err = m.write(ctx, f.URLs[0], f.Password)
	return f, time.Since(began), err
}

// write has the web app commit a row.
func (m *machine) write(ctx context.Context, url, password string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.SetBasicAuth(app.ForkUser, password)

	resp, err := m.browser.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s: %s", url, resp.Status, body)
	}
	return err
}
