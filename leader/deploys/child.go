package deploys

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/api/server"
	"lattice/app"
	"lattice/app/provided"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/compose"
	"lattice/apply/execute"
	"lattice/apply/images"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/internal/tarball"
)

// This lets every program with a Runner, including a test, act as the child process without any setup.
func init() {
	if len(os.Args) != 1 || os.Args[0] != childName {
		return
	}
	if err := childMain(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// A child is the deploy engine in its sandbox.
type child struct {
	job
	apply.Env
	http     *http.Client
	progress *progress
	checkout string
	web      *await.PortSearch // the web app of a directory without a Compose file or app files; may be nil
	existing []app.Status      // the apps before the deploy of such a directory
	advice   string            // ends the error if the web app is new and fails, unless there is better advice
	result   result
	final    atomic.Bool // it's too late to cancel
}

const (
	brainURL    = "https://brain.invalid"
	loadTimeout = 5 * time.Minute
)

func childMain() error {
	if err := confine(); err != nil {
		return fmt.Errorf("enter the sandbox: %w", err)
	}

	var c child
	if err := json.NewDecoder(os.Stdin).Decode(&c.job); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		if !c.final.Load() {
			cancel()
		}
		time.Sleep(cancelGrace)
		os.Exit(1) // the brain may be gone, and then can't kill it
	}()

	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", "/"+socketName)
	}
	transport := &http.Transport{DialContext: dial, DialTLSContext: dial, DisableCompression: true, MaxIdleConnsPerHost: 8}
	brain, err := client.New(client.Config{URL: brainURL, Transport: transport})
	if err != nil {
		return err
	}

	c.http = &http.Client{Transport: transport}
	c.progress = &progress{out: os.Stdout, brain: brain}
	c.Env = apply.Env{Brain: brain, Progress: c.progress, Force: true, Unattended: true}
	c.Env.Rehearse = c.job.Rehearse
	c.checkout = filepath.Join(server.CheckoutDir, c.sourceName())
	if err := c.run(ctx); err != nil && c.final.Load() {
		c.Progress.Warn("%s", errorText(err, c.checkout))
	} else if err != nil && !errors.Is(err, errHeld) {
		c.result.Error = errorText(err, c.checkout) + cmp.Or(refusalAdvice(err), c.variablesAdvice(err), c.webAdvice(err))
		c.result.Temporary = isTemporary(err)
		c.result.Refused = c.result.Refused || errors.Is(err, source.ErrMisfit)
		_, c.result.Remedies = app.SplitRemedies(err)
	}
	if c.Preview {
		c.result.Warnings = c.progress.notes
	}
	return c.tell(resultPath, c.result)
}

// sourceName names the checkout, and the app of a Dockerfile. A set that is named after its project has another name in a fork, but
// these two don't.
func (c *child) sourceName() string {
	if parent := c.Variables.Provided[provided.ForkOf]; parent != "" && c.Deploy.Name == c.Deploy.Project {
		return parent
	}
	return c.Deploy.Name
}

// commit makes the deploy a success that is never reverted. That must come before apps are removed, because removed
// apps can't be brought back: the revert of a rename would leave neither the old nor the new app.
func (c *child) commit() error {
	c.final.Store(true)
	c.result.URLs = c.progress.urls
	return c.tell(resultPath, c.result)
}

// tell sends a message to the Runner.
func (c *child) tell(path string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = c.ask(context.Background(), path, body)
	return err
}

// ask returns the Runner's response to a message.
func (c *child) ask(ctx context.Context, path string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, brainURL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	text, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, api.Errorf(app.ErrUnavailable, "%s", bytes.TrimSpace(text))
	}
	return text, nil
}

func (c *child) run(ctx context.Context) error {
	if err := c.unpack(os.NewFile(3, "files")); err != nil {
		return fmt.Errorf("unpack the files: %w", err)
	}

	d, err := c.prepare(ctx)
	if err != nil {
		return err
	}

	c.holdApps(d)
	newWeb := c.createsWeb(d)
	if newWeb != nil {
		c.takeBindingsOfWeb(newWeb)
		c.addShortRoute(ctx, newWeb)
	}
	for _, s := range d.Steps { // so that what the brain would refuse is known before anything has changed
		if c.Preview {
			c.result.Steps = append(c.result.Steps, app.DeployStep{
				App:     s.App,
				Action:  string(s.Action),
				Image:   s.Want.Image,
				Changes: withoutSourcePath(s.Changes),
			})
		}
		refusal := c.checkStep(ctx, s) // a preview lists the other steps all the same
		err = cmp.Or(err, refusal)
	}
	if err != nil || c.Preview {
		return err
	}

	awaitPort := func() error { return nil }
	if newWeb != nil {
		awaitPort = c.findPort(ctx)
	}
	commit := func() error {
		if err := awaitPort(); err != nil {
			return err
		}
		return c.commit()
	}

	executor := execute.Executor{Env: &c.Env, Steps: c.progress, BeforePrune: commit, Rehearsals: childRehearsals{c}}
	if _, err := executor.Run(ctx, d); err != nil {
		if newWeb != nil && newWeb.Err != nil {
			return webFailure{err}
		}
		return err
	}
	if err := awaitPort(); err != nil {
		return err
	}
	c.result.URLs = c.progress.urls
	return nil
}

func (c *child) unpack(files io.Reader) error {
	if err := os.MkdirAll(c.checkout, 0o755); err != nil {
		return err
	}
	if err := os.Mkdir("/tmp", 0o755); err != nil {
		return err
	}

	end := &lastBytes{}
	if err := tarball.Extract(io.TeeReader(files, end), c.checkout, tarball.Options{}); err != nil {
		return err
	}
	if string(*end) != endOfFiles {
		return io.ErrUnexpectedEOF
	}
	return nil
}

// restoreFiles puts the files of a stored source into the sandbox, at the paths that they had.
func restoreFiles(source app.ReleaseSource) error {
	files := slices.Clone(source.Files)
	for _, part := range source.Parts {
		files = append(files, app.SourceFile{Path: part.Dir, IsDir: true})
	}

	if err := os.Setenv("HOME", source.Home); err != nil {
		return err
	}
	for _, f := range files {
		if _, err := os.Lstat(f.Path); err == nil { // such as /etc/localtime
			continue
		}
		if f.IsDir {
			if err := os.MkdirAll(f.Path, 0o755); err != nil {
				return err
			}
			continue
		}
		if err := os.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(f.Path, []byte(f.Content), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// lastBytes keeps as much of what was written last as endOfFiles has.
type lastBytes []byte

func (b *lastBytes) Write(p []byte) (int, error) {
	all := append(*b, p[max(0, len(p)-len(endOfFiles)):]...)
	*b = all[max(0, len(all)-len(endOfFiles)):]
	return len(p), nil
}

func (c *child) checkStep(ctx context.Context, s plan.Step) error {
	if s.Want.Origin.AutoRemove { // the API must let hooks have that, but a new app could take over the volumes of a former one
		return app.Invalid("%s would be removed with its volumes when it ends, and a deploy on the brain never deletes a volume: "+
			"remove auto_remove from the file", s.App)
	}

	for _, v := range s.Want.Volumes {
		if key := v.Key(s.App, 0); s.Action == plan.Create && key.IsShared() && key.Project != c.Deploy.Project &&
			c.Deploy.Project == app.DefaultProject {
			return app.Invalid("%s uses the volume %s of another project: deploy to the project %s instead of the default one",
				s.App, key, key.Project)
		}
	}

	r, err := execute.DryRun(ctx, &c.Env, s)
	if errors.Is(err, app.ErrPortInUse) { // another step may free the port, and Run checks that before changing anything else
		if c.Preview {
			c.Progress.Warn("%v", err)
		}
		return nil
	}

	if r != nil && c.Preview {
		if full := await.CheckRoom(*r); full != nil {
			c.Progress.Warn("%v", full)
		}
	}
	return err
}

// prepare finds out what the files are, builds their images, and returns the plan.
func (c *child) prepare(ctx context.Context) (*plan.Deployment, error) {
	if c.StoredSource != nil {
		return c.prepareStored(ctx)
	}

	d := c.Deploy
	pinned, err := images.Pin(ctx, &c.Env, d.Project, c.Images)
	if err != nil {
		return nil, err
	}
	if c.NoFiles {
		return prepare.GivenImages(ctx, &c.Env, d.Project, pinned)
	}

	var selection app.Selection // files that come with the request are all meant
	if d.Trigger.Selects() {
		selection = d.Selection
	}
	selected, err := source.Select(c.checkout, selection, source.ComposeOptions(c.Variables))
	if err != nil {
		return nil, err
	}
	src := selected.Into(source.Source{
		Variables:      source.FixedVariables(c.Variables),
		Repository:     c.checkout,
		Project:        d.Project,
		CurrentProject: d.Project,
		Set:            d.Name,
		Host:           string(d.Trigger),
		Blanks:         c.Blanks,
		LeaveData:      c.LeaveData,
		DeployCommand:  source.DeployCommand(d, c.FormerSelection),
	})

	switch {
	case selected.IsCompose:
		enterDirectory(src.Dir)
		c.findVariables(ctx, src)
	case !selected.HasFiles():
		from, err := selected.Buildable()
		if err != nil {
			return nil, err
		}
		hasProcfile, err := c.useProcfile(ctx, from, &src)
		if err != nil {
			return nil, err
		}
		if !hasProcfile {
			return c.prepareSingleApp(ctx, from, pinned)
		}
	}

	if err := (compose.Stored{Project: d.Project, Own: c.Variables.Values, Removed: c.Variables.Removed}).CheckOptions(); err != nil {
		return nil, err
	}

	tooSlow := time.AfterFunc(loadTimeout, func() { panic("reading the files takes too long") })
	files, err := source.Load(ctx, src)
	tooSlow.Stop()
	for _, w := range files.Warnings {
		c.Progress.Warn("%s", w)
	}

	if f, ok := errors.AsType[*apply.Failure](err); ok && errors.Is(err, source.ErrUnsupported) {
		f.Hint = "remove them from the file"
	} else if (err != nil && !ok) || (ok && f.Hint == "") {
		if isMissingFile(err) {
			err = fmt.Errorf("%w\nA deploy on the brain can only read the files that are in the repository", err)
		}
	}
	if err != nil {
		return nil, err
	}

	if err := files.ChangeProfiles(c.FormerSelection.Profiles); err != nil {
		return nil, err
	}
	if err := files.UseImages(pinned); err != nil {
		return nil, err
	}
	if err := c.checkHold(files.Inputs()); err != nil {
		return nil, err
	}
	for _, note := range files.Notes {
		c.Progress.Info("note: %s", note)
	}

	o := plan.Options{Prune: c.Prune, Reset: c.Reset, Preview: c.Preview, Images: plan.ImageOptions{Build: true}}
	deployment, err := prepare.Files(ctx, &c.Env, files, o)
	if f, ok := errors.AsType[*apply.Failure](err); ok && c.Preview {
		c.result.Refused = f.Kind == apply.BadInput
	}
	return deployment, err
}

// isMissingFile reports whether err says that a file doesn't exist. compose-go passes on the system's error as text, or has its own.
func isMissingFile(err error) bool {
	return strings.Contains(err.Error(), "no such file") || strings.Contains(err.Error(), "not found")
}

// enterDirectory makes the directory of Compose files the child's working directory, as it is for a user. compose-go looks there for the
// env_file of an include within an included file.
func enterDirectory(dir string) {
	_ = os.Chdir(dir) // the loader says what it can't read
}

// findVariables adds the variables of Compose files to a preview. If the files can't be read, Load says why.
func (c *child) findVariables(ctx context.Context, src source.Source) {
	if !c.Preview {
		return
	}

	config, err := source.LoadConfig(ctx, src, compose.ConfigOptions{NoInterpolate: true})
	if err != nil {
		return
	}

	env, _ := compose.WithDotEnv(nil, src.Dir, c.Variables.Env())
	all := config.Variables()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, set := env[name]
		set = set || slices.ContainsFunc(c.Variables.Remembered[c.Deploy.Name].Values, func(v app.Variable) bool { return v.Name == name })
		c.result.Variables = append(c.result.Variables,
			app.DeployVariable{Name: name, Default: all[name].DefaultValue, Required: all[name].Required, Set: set})
	}
}

// errorText returns an error with its details and advice, and with paths that start at the checkout.
func errorText(err error, checkout string) string {
	return strings.ReplaceAll(apply.FailureText(err), checkout+"/", "")
}

// DirectoryAdvice ends the error of a deploy that may not use a directory.
const DirectoryAdvice = "\nTo do without that permission, mount a named volume instead. If services already use the directory, " +
	"first run 'ltc compose up -d --directories copy' where the project was deployed from. " +
	"For a directory outside the project, use --directories volume."

// refusalAdvice returns a line to append to a refusal that a local command can get around, or "".
func refusalAdvice(err error) string {
	switch {
	case errors.Is(err, app.ErrDirectoryNotAllowed):
		return DirectoryAdvice
	case errors.Is(err, app.ErrOutsideProject):
		return "\nNo permission lets a deploy on the brain reach outside its project. An admin can deploy these files with 'ltc apply'."
	}
	return ""
}
