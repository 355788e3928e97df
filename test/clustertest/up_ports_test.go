package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
)

// A transcript is an apply.Progress that keeps messages and warnings.
type transcript struct {
	apply.Silent
	mu   sync.Mutex
	text string
}

func (p *transcript) Warn(format string, args ...any) { p.Info(format, args...) }

func (p *transcript) Info(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text += fmt.Sprintf(format, args...) + "\n"
}

func TestUpNamesAWrongPort(t *testing.T) { clustertest.Virtual(t, testUpNamesAWrongPort) }

func testUpNamesAWrongPort(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	c.Program("astray", func(p *clustertest.Process) int {
		p.Bind(8000)
		time.Sleep(20 * time.Second)
		return 0
	})
	c.Program("slow", func(*clustertest.Process) int {
		time.Sleep(5 * time.Second)
		return 0
	})

	e := &apply.Env{Brain: c.Client}
	prepare := func(project, others string) *plan.Deployment {
		src := source.Source{Dir: t.TempDir(), Host: "laptop", Project: project}
		const file = "services: {web: {image: cluster/test, command: astray, x-lattice: {routes: ['%s.example.com:80']}}, %s}"
		must(0, os.WriteFile(filepath.Join(src.Dir, "compose.yaml"), fmt.Appendf(nil, file, project, others), 0o600))(t)
		e.Progress = &transcript{}
		return must(prepare.Files(ctx, e, must(source.Load(ctx, src))(t), plan.Options{}))(t)
	}
	expectOnce := func(want string) {
		t.Helper()
		if got := e.Progress.(*transcript).text; strings.Count(got, want) != 1 {
			t.Errorf("want %q once in:\n%s", want, got)
		}
	}

	must(0, execute.New(e).Up(ctx, prepare("alone", "")))(t)
	expectOnce("'ltc explain web.alone'")

	must(0, execute.New(e).Up(ctx, prepare("several", `job: {image: cluster/test, command: slow},
		late: {image: cluster/test, depends_on: {job: {condition: service_completed_successfully}}}`)))(t)
	expectOnce("nothing listens on port 80, but")

	quiet := execute.Attachment{Line: func(app.LogLine) error { return nil }, Exited: func(app.Instance, bool) {}}
	must(execute.New(e).UpAttached(ctx, prepare("attached", ""), quiet))(t)
	expectOnce("nothing listens on port 80, but")
}
