package tasks

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/cli/cmdutil"
)

// taskFlags are the flags that describe a task, before they are validated.
type taskFlags struct {
	app      cmdutil.AppFlags // only the flags that make sense for a task
	login    cmdutil.LoginFlags
	name     string
	timeout  time.Duration
	retries  int
	result   string
	callback string
	ttl      time.Duration
}

// register adds the flags to cmd.
func (f *taskFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	f.app.RegisterFields(fl, strings.Fields(`memory-mb disk-mb cpu-weight working-dir user cpus require prefer zone avoid one-per-cell
		platform global volume secret config-file device host-network network-of privileged stop-grace`)...)
	for _, name := range []string{"one-per-cell", "global"} {
		fl.Lookup(name).Hidden = true // a task has one instance
	}

	for _, name := range []string{"memory-mb", "disk-mb"} {
		fl.Lookup(name).Usage = strings.Replace(fl.Lookup(name).Usage, " per instance", "", 1)
	}

	fl.Lookup("stop-grace").Usage = "kill the task `DURATION` after the stop signal"
	fl.DurationVar(&f.timeout, "timeout", 0, "fail the task after `DURATION` (default: never)")
	fl.IntVar(&f.retries, "retries", 0, "retry up to `N` times if it fails")
	fl.StringVar(&f.result, "result-file", "", "save the content of `FILE` in the container, up to 20 KiB, as the result")
	fl.StringVar(&f.callback, "callback", "", "webhook: POST the task to `URL` when it ends")
	f.login.Register(cmd)
	fl.DurationVar(&f.ttl, "ttl", app.DefaultTaskTTL, "delete the task `DURATION` after it ends")
}

// prepare returns the task that the flags describe, and a context and client to create it
// with. The brain validates the rest.
func (f *taskFlags) prepare(
	cmd *cobra.Command, st *cmdutil.Streams, image string, command []string,
) (context.Context, *client.Client, app.Task, error) {
	if err := f.login.Check(cmd); err != nil {
		return nil, nil, app.Task{}, err
	}

	a, err := f.app.Spec(f.name, image, command)
	if err != nil {
		return nil, nil, app.Task{}, cmdutil.AsSyntaxError(err)
	}

	files := apply.Uploads{Warn: st.Warn}
	if err := files.Pack(&a, "."); err != nil {
		return nil, nil, app.Task{}, err
	}

	b, err := cmdutil.Client()
	if err == nil {
		err = st.Engine(b).Upload(cmd.Context(), &files, a)
	}
	if err != nil {
		return nil, nil, app.Task{}, err
	}

	ctx, err := f.login.WithLogin(cmd.Context(), st)
	return ctx, b, app.Task{Name: f.name, App: a, TaskOptions: app.TaskOptions{
		Timeout: app.Duration(f.timeout), Retries: f.retries, ResultFile: f.result, CallbackURL: f.callback, TTL: app.Duration(f.ttl),
	}}, err
}
