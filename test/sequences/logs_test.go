package sequences

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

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
