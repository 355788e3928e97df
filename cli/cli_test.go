package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// newTestTarget makes the commands of this test talk to their own brain.
func newTestTarget(t *testing.T) *fakeBrain {
	t.Helper()
	b, url, ca := startFakeBrain(t, func(f func()) { t.Cleanup(f) })
	t.Setenv("LATTICE_CLI_HOME", t.TempDir())
	for _, name := range []string{"LATTICE_TARGET", "LATTICE_PROJECT", "LATTICE_TOKEN", "LATTICE_CA"} {
		t.Setenv(name, "")
	}

	if err := cmdutil.SaveTarget(cmdutil.DefaultTarget, cmdutil.Target{URL: url, Token: testToken, CA: ca}); err != nil {
		t.Fatal(err)
	}
	return b
}

// A testOutput is output that a test waits for.
type testOutput struct {
	mu   sync.Mutex
	text bytes.Buffer
	more chan struct{}
}

func newTestOutput() *testOutput { return &testOutput{more: make(chan struct{}, 1)} }

func (o *testOutput) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case o.more <- struct{}{}:
	default:
	}
	return o.text.Write(b)
}

func (o *testOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// await waits until want was printed.
func (o *testOutput) await(t *testing.T, want string) {
	t.Helper()
	late := time.After(20 * time.Second)
	for !strings.Contains(o.String(), want) {
		select {
		case <-o.more:
		case <-late:
			t.Fatalf("did not print %q:\n%s", want, o)
		}
	}
}

// A run is a command at work.
type run struct {
	out, err *testOutput
	stop     context.CancelFunc
	code     chan int
}

func start(t *testing.T, args ...string) *run {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	r := &run{out: newTestOutput(), err: newTestOutput(), stop: stop, code: make(chan int, 1)}
	go func() { r.code <- Main(ctx, append([]string{"ltc"}, args...), strings.NewReader(""), r.out, r.err) }()
	return r
}

func (r *run) end(t *testing.T, want int) {
	t.Helper()
	select {
	case got := <-r.code:
		if got != want {
			t.Errorf("got exit code %d, want %d\n%s", got, want, r.err)
		}
	case <-time.After(20 * time.Second):
		t.Fatalf("did not end\n%s", r.err)
	}
}

func TestSignalEndsAWait(t *testing.T) {
	b := newTestTarget(t)
	b.plays["create"] = []step{{Instances: []app.Instance{{State: app.Claimed, Cell: "c1"}}}}
	r := start(t, "create", "web", "lattice/hello")
	r.err.await(t, "web/0 starting on c1")
	r.stop()
	r.end(t, cmdutil.ExitSignal)
	if !strings.Contains(r.err.String(), "web keeps starting") || strings.Contains(r.err.String(), "error:") {
		t.Errorf("got %s", r.err)
	}
}

func TestLogsFollow(t *testing.T) {
	b := newTestTarget(t)
	b.plays["create"] = []step{{Lines: []app.LogLine{{Index: 0, GUID: "a", Text: "zero"}, {Index: 1, GUID: "b", Text: "one"}}}}
	if _, err := b.Create(t.Context(), app.App{Name: "web", Spec: app.Spec{Image: "x"}, Scale: app.Scale{Instances: 2}}); err != nil {
		t.Fatal(err)
	}

	r := start(t, "logs", "web", "-i", "1")
	r.out.await(t, "[APP|1] one\n")
	b.runStep("web", step{Lines: []app.LogLine{{Index: 1, GUID: "b", Text: "five"}}})
	r.out.await(t, "[APP|1] five\n")
	r.stop()
	r.end(t, cmdutil.ExitSignal)
	if got := r.out.String(); strings.Contains(got, "zero") || strings.Count(got, "one") != 1 {
		t.Errorf("got %s", got)
	}
}

// Lines of an app of the same name that was removed are not shown as the new one's.
func TestCreateIgnoresLogsOfDeletedApp(t *testing.T) {
	b := newTestTarget(t)
	b.addLine("web", app.LogLine{GUID: "old", Text: "from the grave", At: time.Now().Add(-time.Minute)})
	b.plays["create"] = []step{
		{Lines: []app.LogLine{{GUID: "new", Text: "alive"}}},
	}
	r := start(t, "create", "web", "lattice/hello")
	r.err.await(t, "[APP|0] alive")
	b.runStep("web", step{Instances: []app.Instance{{State: app.Running, GUID: "new"}}})
	r.end(t, cmdutil.ExitOK)
	if strings.Contains(r.err.String(), "grave") {
		t.Errorf("got %s", r.err)
	}
}

func TestWriteErrorOfOutputIsReported(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("there is no /dev/full here")
	}
	defer full.Close()

	errs := newTestOutput()
	if got := Main(t.Context(), []string{"ltc", "help"}, nil, full, errs); got != cmdutil.ExitFile {
		t.Errorf("got exit code %d, want %d", got, cmdutil.ExitFile)
	}
	errs.await(t, "write to standard output")
}

// Instances that started before the first status arrived are reported, too.
func TestFastChangesAreReported(t *testing.T) {
	b := newTestTarget(t)
	running := func(n int) (all []app.Instance) {
		for i := range n {
			all = append(all, app.Instance{ID: fmt.Sprint("p", i), Index: i, State: app.Running, Cell: "c1"})
		}
		return all
	}

	b.apps["web"] = &app.Status{App: app.App{Name: "web", Scale: app.Scale{Instances: 1}}, Instances: running(1)}
	b.plays["scale"] = []step{{Instances: running(2)}}
	r := start(t, "scale", "web", "2")
	r.end(t, cmdutil.ExitOK)
	if got := r.err.String(); strings.Count(got, "web/1 RUNNING on c1\n") != 1 || strings.Contains(got, "web/0") {
		t.Errorf("got %q", got)
	}
}
