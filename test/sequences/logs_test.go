package sequences

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// readLogs has the service print lines while nobody follows, so a cell in the brain's process defers them. Before the lines are
// read, the service may be restarted, or Lattice killed.
func (r *run) readLogs(meanwhile string) error {
	if err := r.recover(); err != nil {
		return err
	}

	mark := fmt.Sprintf("%s-mark-%d-", r.source.project, r.nextNumber())
	want := fmt.Sprintf("%[1]s1\n%[1]s2\n%[1]s3\n", mark)
	path := "/print?text=" + url.QueryEscape(want)
	r.note("# request %s", path)
	if code := r.visitPath(r.visitor, password, path); code != http.StatusOK {
		return violated(noRest, "the service is said to run, but has answered with the status %d", code)
	}

	if meanwhile == "search" { // the access log only waits in a router's memory, so it doesn't outlast the others
		if err := r.findRequest(mark); err != nil {
			return err
		}
	}

	var err error
	switch meanwhile {
	case "restart":
		err = r.sh("ltc restart %s", r.source.app())
	case "kill":
		err = r.kill("cell")
	}
	if err != nil {
		return err
	}

	r.note("ltc logs %s --no-follow --source APP --grep %s", r.source.app(), mark)
	search := api.LogOptions{Lines: -1, LogFilter: app.LogFilter{Grep: mark, Sources: []string{app.SourceApp}}}
	var got string
	err = r.await("the last line has arrived", func() bool {
		got = ""
		err := r.api.Logs(r.ctx, r.source.app(), search, func(l app.LogLine) error {
			got += l.Text + "\n"
			return nil
		})
		return err == nil && strings.Contains(got, mark+"3")
	})
	if err == nil && got != want {
		return violated(wrongLines, "got:\n%swant:\n%s", got, want)
	}
	return err
}

// findRequest waits until the request with mark in its query is found by its fields, and is in the project's summary.
func (r *run) findRequest(mark string) error {
	r.note("ltc logs %s --no-follow --where path=/print --where status=200 --grep %s", r.source.app(), mark)
	where := []app.LogField{{Name: "path", Op: "=", Value: "/print"}, {Name: "status", Op: "=", Value: "200"}}
	search := api.LogOptions{Lines: -1, LogFilter: app.LogFilter{Grep: mark, Where: where}}
	var ended time.Time
	err := r.await("the request is in the access log", func() bool {
		err := r.api.Logs(r.ctx, r.source.app(), search, func(l app.LogLine) error {
			ended = l.At
			return nil
		})
		return err == nil && !ended.IsZero()
	})
	if err != nil {
		return err
	}

	r.note("ltc logs --project %s --summary", r.source.project)
	sum, err := r.api.RequestSummary(r.ctx, r.source.project, nil, ended, ended.Add(time.Millisecond))
	isListed := slices.ContainsFunc(sum.Slowest, func(p app.PathSummary) bool { return p.Pattern == "/print" })
	if err != nil || !isListed {
		return violated(wrongLines, "the summary lacks /print: got %+v, %v", sum, err)
	}
	return nil
}
