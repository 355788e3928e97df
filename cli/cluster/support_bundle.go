package cluster

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/redact"
	"lattice/cli/cmdutil"
	"lattice/diagnose/doctor"
)

func newSupportBundle(st *cmdutil.Streams) *cobra.Command {
	var file string
	var h hostFlags
	cmd := &cobra.Command{
		Use:   "support-bundle",
		Short: "Collect diagnostics for a bug report",
		Long: `Collect diagnostics in one file to attach to a bug report: the results of 'doctor' for the
cluster and this machine, settings, the state of apps, tasks and cells, events, and the
brain's log and goroutines. What can't be collected is listed in errors.txt.

Tokens, passwords, keys and values of environment variables are removed from all files.
App logs are not included.`,
		Example: st.Program + " cluster support-bundle\n" + st.Program + " cluster support-bundle -o /tmp/lattice.tar.gz",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}

	cmd.Flags().StringVarP(&file, "output", "o", "", "write to `FILE`, which must not exist yet (default: lattice-support-DATE.tar.gz)")
	h.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		now := time.Now()
		name := cmp.Or(file, "lattice-support-"+now.UTC().Format("20060102-150405")+".tar.gz")
		b := supportBundle{now: now, files: map[string][]byte{}}
		b.collect(cmd.Context(), st, h)
		if err := b.write(name); err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("write the support bundle: %w", err))
		}

		fmt.Fprintln(st.Out, name)
		if len(b.problems) > 0 {
			st.Warn("%s could not be collected: see errors.txt in the bundle", human.Count(len(b.problems), "item"))
		}
		st.Info("Review the files before you share them: tar -xzf %s", name)
		return nil
	}
	return cmd
}

// A supportBundle collects files.
type supportBundle struct {
	now      time.Time
	files    map[string][]byte
	problems []string
	secrets  map[string]bool // values to redact in all files
}

// collect gathers diagnostics from this machine and the cluster.
func (b *supportBundle) collect(ctx context.Context, st *cmdutil.Streams, h hostFlags) {
	b.secrets = map[string]bool{}
	b.files["client.txt"] = fmt.Appendf(nil, "%s %s\n%s/%s\n%s\n", st.Program,
		cmdutil.CurrentVersion(), runtime.GOOS, runtime.GOARCH, b.now.UTC().Format(time.RFC3339))
	cfg, err := h.config()
	b.failed("settings of this machine", err)
	if err == nil {
		b.add("host/doctor.json", doctor.Host(ctx, cfg))
	}

	t, err := cmdutil.CurrentTarget()
	b.failed("target", err)
	if err != nil {
		return
	}

	b.recordSecret(t.Token)
	brain, err := cmdutil.Dial(t)
	b.failed("target", err)
	if err != nil {
		return
	}
	b.fetch(ctx, st, brain)
}

// fetch collects data from the brain, secrets first, so that all are known when redacting.
func (b *supportBundle) fetch(ctx context.Context, st *cmdutil.Streams, brain *client.Client) {
	apps, err := brain.Apps(ctx)
	b.failed("apps", err)
	for i, s := range apps {
		apps[i].App = b.withoutSecrets(s.App)
		revisions, err := brain.Revisions(ctx, s.App.Name)
		b.failed("revisions of "+s.App.Name, err)
		for _, r := range revisions {
			b.withoutSecrets(r.App)
		}
	}

	b.add("cluster/apps.json", apps)
	tasks, err := brain.Tasks(ctx)
	b.failed("tasks", err)
	for i, task := range tasks {
		tasks[i].App, tasks[i].Result = b.withoutSecrets(task.App), "" // results are output of apps
	}

	b.add("cluster/tasks.json", tasks)
	b.ask("cluster/info.json", func() (any, error) { return brain.Info(ctx) })
	b.ask("cluster/cells.json", func() (any, error) { return brain.Cells(ctx) })
	b.ask("cluster/brains.json", func() (any, error) { return brain.Brains(ctx) })
	b.ask("cluster/strays.json", func() (any, error) { return brain.Strays(ctx) })
	b.ask("cluster/doctor.json", func() (any, error) { return diagnoseCluster(ctx, st.Program, brain) })
	b.events(ctx, brain)
	inside, err := brain.SupportFiles(ctx)
	b.failed("internals of the brain", err)
	for name, data := range inside {
		b.files["brain/"+path.Base(name)] = data
	}
}

// withoutSecrets returns a without secrets, and records them for redact.
func (b *supportBundle) withoutSecrets(a app.App) app.App {
	for _, secret := range redact.SecretsIn(a) {
		b.recordSecret(secret)
	}
	return redact.HideSecrets(a)
}

// recordSecret adds a secret to redact. Very short values can't be secrets, and
// replacing them would make the files unreadable.
func (b *supportBundle) recordSecret(secret string) {
	const least = 5
	if len(secret) >= least {
		b.secrets[secret] = true
	}
}

func (b *supportBundle) events(ctx context.Context, brain *client.Client) {
	var lines bytes.Buffer
	enc := json.NewEncoder(&lines)
	enc.SetEscapeHTML(false)
	err := brain.Events(ctx, app.EventQuery{Limit: client.AllLines}, false, func(e app.Event) error { return enc.Encode(e) })
	b.failed("events", err)
	b.files["cluster/events.jsonl"] = lines.Bytes()
}

func (b *supportBundle) ask(name string, get func() (any, error)) {
	v, err := get()
	b.failed(name, err)
	if err == nil {
		b.add(name, v)
	}
}

// add adds a file with v as a viewer would see it, and so without commands, into which passwords may have been filled.
func (b *supportBundle) add(name string, v any) {
	var buf bytes.Buffer
	b.failed(name, cmdutil.AsJSON.Encode(&buf, redact.ForViewer(v)))
	b.files[name] = buf.Bytes()
}

func (b *supportBundle) failed(what string, err error) {
	if err != nil {
		b.problems = append(b.problems, fmt.Sprintf("%s: %v", what, err))
	}
}

// write creates the archive, readable by its owner only.
func (b *supportBundle) write(name string) error {
	if len(b.problems) > 0 {
		b.files["errors.txt"] = []byte(strings.Join(b.problems, "\n") + "\n")
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	zip := gzip.NewWriter(f)
	out := tar.NewWriter(zip)
	for _, name := range slices.Sorted(maps.Keys(b.files)) {
		data := b.redact(b.files[name])
		head := &tar.Header{Name: "lattice-support/" + name, Mode: 0o600, Size: int64(len(data)), ModTime: b.now}
		err = errors.Join(err, out.WriteHeader(head), second(out.Write(data)))
	}

	if err = errors.Join(err, out.Close(), zip.Close(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}

func second[T any](_ T, err error) error { return err }

// redact replaces all secrets in data, in plain and in JSON notation. The longest goes first, because a secret may
// contain another.
func (b *supportBundle) redact(data []byte) []byte {
	secrets := slices.SortedFunc(maps.Keys(b.secrets), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(y), len(x)), strings.Compare(x, y))
	})
	for _, s := range secrets {
		for _, written := range jsonSpellings(s) {
			data = bytes.ReplaceAll(data, written, []byte(app.HiddenValue))
		}
	}
	return data
}

// jsonSpellings returns s itself and its notations in JSON.
func jsonSpellings(s string) [][]byte {
	all := [][]byte{[]byte(s)}
	for _, html := range []bool{false, true} {
		var buf bytes.Buffer
		enc := json.NewEncoder(&buf)
		enc.SetEscapeHTML(html)
		if enc.Encode(s) == nil {
			all = append(all, bytes.TrimSuffix(bytes.TrimPrefix(bytes.TrimSpace(buf.Bytes()), []byte(`"`)), []byte(`"`)))
		}
	}
	return all
}
