package apps

import (
	"errors"
	"reflect"

	"lattice/app"
)

// updateChecks applies the given flags to the health checks of a.
func (f *updateFlags) updateChecks(given func(flag string) bool, a *app.App) error {
	c, err := f.Check.Update(given, &a.Check)
	if err != nil {
		return err
	}

	a.Check = *c
	if f.NoCheck {
		a.Check = app.Check{Type: app.CheckNone, Timeout: c.Timeout, Interval: c.Interval, Failures: c.Failures}
	}
	if a.Startup, err = f.Startup.Update(given, a.Startup); err != nil {
		return err
	}
	if err := f.updateReadiness(given, a); err != nil {
		return err
	}

	if f.noStartup {
		a.Startup = nil
	}
	if a.Startup != nil && (given("check-timeout") || a.Startup.Timeout == 0) {
		a.Startup.Timeout = a.Check.Timeout
	}
	return f.updateStatuses(given, a)
}

func (f *updateFlags) updateReadiness(given func(flag string) bool, a *app.App) error {
	image := app.Check{Type: app.CheckImage}
	have := a.Readiness
	if have == nil && a.ImageCheck != nil {
		have = &image
	}

	c, err := f.Readiness.Update(given, have)
	switch {
	case err != nil:
		return err
	case f.NoReadiness:
		c = &app.Check{Type: app.CheckNone}
	case given("no-readiness") || (a.Readiness == nil && c != nil && reflect.DeepEqual(*c, image)):
		c = nil
	}

	a.Readiness = c
	return nil
}

// updateStatuses sets the accepted status codes of all HTTP checks if the flag was given.
func (f *updateFlags) updateStatuses(given func(flag string) bool, a *app.App) error {
	if !given("check-statuses") {
		return nil
	}

	used := false
	for _, c := range []*app.Check{&a.Check, a.Startup, a.Readiness} {
		if c != nil && c.Type == app.CheckHTTP {
			c.StatusCodes = f.Statuses
			used = true
		}
	}
	if !used {
		return errors.New("--check-statuses has no effect: " + a.Name + " has no HTTP check")
	}
	return nil
}
