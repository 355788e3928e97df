package cmdutil

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"lattice/app"
	"lattice/app/appform"
)

// checkFlags are the unvalidated flags of a health check. Flags that were not given are zero.
type checkFlags struct {
	prefix   string // prefix of the flag names
	port     int
	url      string
	command  string
	interval time.Duration
	timeout  time.Duration
	failures int
}

// register adds the flags to fl. what begins their help, as in "gets requests while".
func (f *checkFlags) register(fl *pflag.FlagSet, prefix, what string) {
	f.prefix = prefix
	fl.IntVar(&f.port, prefix+"-port", 0, what+" `PORT` accepts connections")
	fl.StringVar(&f.url, prefix+"-url", "", what+" GET `PORT:/PATH` returns 2xx or 3xx")
	fl.StringVar(&f.command, prefix+"-command", "", what+" `COMMAND` exits with 0 inside the instance")
}

// Conflict returns an error if more than one kind of check was given.
func (f *checkFlags) Conflict(cmd *cobra.Command, others ...string) error {
	return MutuallyExclusive(cmd, append([]string{f.prefix + "-port", f.prefix + "-url", f.prefix + "-command"}, others...)...)
}

// kindGiven reports whether the flags choose a kind of check.
func (f *checkFlags) kindGiven() bool { return f.port != 0 || f.url != "" || f.command != "" }

// check returns the check that the flags describe, by default one of the port.
func (f *checkFlags) check() (app.Check, error) {
	c := app.Check{
		Type:     app.CheckPort,
		Port:     f.port,
		Timeout:  app.Duration(f.timeout),
		Interval: app.Duration(f.interval),
		Failures: f.failures,
	}
	switch {
	case f.command != "":
		c.Type = app.CheckCommand
		c.Command, c.Exec = appform.ParseCheckCommand(f.command)
	case f.url != "":
		if err := appform.SetCheckURL(&c, f.url); err != nil {
			return c, fmt.Errorf("--%s-url %q: %w", f.prefix, f.url, err)
		}
	}

	return c, nil
}

// optional returns the check, or nil if no flag describes one. Flags that only tune
// a check are an error then.
func (f *checkFlags) optional() (*app.Check, error) {
	if f.kindGiven() {
		c, err := f.check()
		return &c, err
	}

	for _, extra := range []struct {
		name  string
		typed bool
	}{{"interval", f.interval != 0}, {"timeout", f.timeout != 0}, {"failures", f.failures != 0}} {
		if extra.typed {
			return nil, fmt.Errorf("--%[1]s-%[2]s has no effect without --%[1]s-url, --%[1]s-port or --%[1]s-command", f.prefix, extra.name)
		}
	}
	return nil, nil
}

// checks sets the health checks of a.
func (f *AppFlags) checks(a *app.App) error {
	var errs [3]error
	a.Check, errs[0] = f.Check.check()
	a.Startup, errs[1] = f.Startup.optional()
	a.Readiness, errs[2] = f.Readiness.optional()
	if err := cmp.Or(errs[:]...); err != nil {
		return err
	}

	if f.NoCheck {
		a.Check.Type = app.CheckNone
	}
	if f.NoReadiness {
		a.Readiness = &app.Check{Type: app.CheckNone}
	}
	if a.Startup != nil {
		a.Startup.Timeout = app.Duration(f.Check.timeout)
	}
	return f.setStatuses(a)
}

// setStatuses sets the accepted HTTP status codes of all HTTP checks.
func (f *AppFlags) setStatuses(a *app.App) error {
	used := f.Statuses == ""
	for _, c := range []*app.Check{&a.Check, a.Startup, a.Readiness} {
		if c != nil && c.Type == app.CheckHTTP {
			c.StatusCodes = f.Statuses
			used = true
		}
	}
	if !used {
		return errors.New("--check-statuses has no effect without --check-url, --startup-url or --readiness-url")
	}
	return nil
}

// Update returns a copy of have, which may be nil, with the given flags applied.
func (f *checkFlags) Update(given func(flag string) bool, have *app.Check) (*app.Check, error) {
	if have == nil {
		return f.optional()
	}

	c := *have
	if f.kindGiven() {
		asked, err := f.check()
		if err != nil {
			return nil, err
		}
		if asked.Type != c.Type {
			c.StatusCodes = ""
		}
		asked.Timeout = c.Timeout
		asked.Interval = c.Interval
		asked.Failures = c.Failures
		asked.StatusCodes = c.StatusCodes
		c = asked
	}

	if given(f.prefix + "-interval") {
		c.Interval = app.Duration(f.interval)
	}
	if given(f.prefix + "-timeout") {
		c.Timeout = app.Duration(f.timeout)
	}
	if given(f.prefix + "-failures") {
		c.Failures = f.failures
	}
	return &c, nil
}
