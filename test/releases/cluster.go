package releases

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api/client"
)

// patience is how long a check waits for containers and routes. It only matters when a test fails.
const patience = 2 * time.Minute

// A Cluster runs today's program on what fill.sh has stored with a release.
type Cluster struct {
	T       testing.TB
	Release Release
	Files   string // the directory in which fill.sh ran, with a copy of ltc's config.json

	// Connect returns a client of the API that has a token and trusts a CA.
	Connect func(token, ca string) *client.Client

	// Get requests a host's front page from the router. The status is 0 if there was no response.
	Get func(host string, header ...string) (status int)

	// Read returns text that contains a file of an app's container, or else why it can't. Environment has the variables.
	Read func(app, path string) string
}

// Environment is the file with the variables of a container.
const Environment = "/proc/self/environ"

// A check is about something that releases can store since a certain one.
type check struct {
	since Release
	run   func(*checker)
}

// A checker reports each difference and goes on, so that one run shows all that an upgrade has lost.
type checker struct {
	Cluster
	ctx   context.Context
	ca    string
	admin *client.Client
}

func (c Cluster) run(checks ...check) {
	c.T.Helper()
	r := &checker{Cluster: c, ctx: c.T.Context()}
	var config struct {
		Targets map[string]struct{ Token, CA string }
	}
	if err := json.Unmarshal([]byte(r.file("config.json")), &config); err != nil {
		c.T.Fatal(err)
	}

	r.ca = config.Targets["default"].CA
	r.admin = c.Connect(config.Targets["default"].Token, r.ca)
	if _, err := r.admin.Session(r.ctx); err != nil {
		c.T.Fatalf("the admin's login from before the upgrade: %v", err)
	}

	for _, check := range checks {
		if c.Release >= check.since {
			check.run(r)
		}
	}
}

// Service returns the name of the app for a service of the Compose project. The first release had no projects.
func (r Release) Service(name string) string {
	if r == First {
		return name
	}
	return name + ".shop"
}

func (c *checker) file(name string) string {
	c.T.Helper()
	return strings.TrimSpace(string(c.got(os.ReadFile(filepath.Join(c.Files, name)))))
}

func (c *checker) as(tokenFile string) *client.Client { return c.Connect(c.file(tokenFile), c.ca) }

// got returns the result of a call, and reports its error.
func (c *checker) got[T any](v T, err error) T {
	c.T.Helper()
	if err != nil {
		c.T.Error(err)
	}
	return v
}

// expect compares values with a text that has them as fmt.Println prints them.
func (c *checker) expect(what, want string, values ...any) {
	c.T.Helper()
	if got := strings.TrimSpace(fmt.Sprintln(values...)); got != want {
		c.T.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// await waits until the result of get contains want.
func (c *checker) await(what, want string, get func() string) {
	c.T.Helper()
	deadline := time.Now().Add(patience)
	for got := get(); !strings.Contains(got, want); got = get() {
		if time.Now().After(deadline) {
			c.T.Fatalf("%s: there is no %q in %q", what, want, got)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// find returns the first element that matches, or the zero value.
func find[T any](all []T, matches func(T) bool) (found T) {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i]
	}
	return found
}

// each returns a text for each element, in sorted order.
func each[T any](all []T, text func(T) string) (texts []string) {
	for _, v := range all {
		texts = append(texts, text(v))
	}
	slices.Sort(texts)
	return texts
}

// value returns what p points to, or the zero value.
func value[T any](p *T) (v T) {
	if p != nil {
		return *p
	}
	return v
}
