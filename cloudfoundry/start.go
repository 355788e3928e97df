package cloudfoundry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

func (c *call) startApp() (any, error)   { return c.run(false) }
func (c *call) restartApp() (any, error) { return c.run(true) }

func (c *call) run(restart bool) (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	if err := c.startAll(&a, restart); err != nil {
		return nil, err
	}

	began := time.Now()
	if err := c.waitStarted(a.status.App); err != nil {
		return nil, err
	}
	if err := c.waitOthers(a.GUID, began); err != nil {
		return nil, err
	}
	a, err = c.pathApp()
	if err != nil {
		return nil, err
	}
	return c.appResource(a), nil
}

// startAll starts all processes of an app. It only waits for other operations if there are changes to apply.
func (c *call) startAll(a *cfApp, restart bool) error {
	if a.hasChanges() && (restart || a.state() != "STARTED") {
		end, err := c.claimSpace(a)
		if err != nil {
			return err
		}
		defer end()
	}
	return c.changeAll(a, func() error { return c.start(a, app.RolloutOptions{Strategy: app.Recreate}, restart) })
}

// start applies the pending changes, and starts the app. A running app is changed only if restart is set.
func (c *call) start(a *cfApp, how app.RolloutOptions, restart bool) error {
	if a.state() == "STARTED" && !restart {
		return nil
	}

	next := a.next()
	if next.Image == "" {
		return unprocessable("Assign a droplet before starting this app.")
	}

	next.User = c.buildWith(*a, next.Image).containerUser(next.User)
	fromGroup := a.GroupEnv
	var err error
	if a.Pushed || restart { // otherwise an app made with ltc keeps the settings from the files
		if next.Env, fromGroup, err = c.environment(*a, restart); err != nil {
			return err
		}
	}

	ctx, err := c.withLogin(a.Change.Username, a.Change.Password)
	if err != nil {
		return err
	}
	if a.status == nil || a.Change.Pull {
		c.release()
	}
	if a.status == nil {
		next.Ports = a.portsFor(next.Routing)
		next, err = c.lattice.CreateApp(ctx, next)
	} else if !next.Spec.Equal(a.status.App.Spec) || !a.Change.isEmpty() {
		next, err = c.lattice.UpdateApp(ctx, next, how, a.Change.Pull)
	}
	if err == nil && next.Stopped {
		next, err = c.lattice.SetStopped(ctx, a.App, false)
	}
	if err != nil {
		return err
	}
	return c.recordStart(a, next, fromGroup)
}

// withLogin returns the context of the request with the login for an image's registry, if there is one.
func (c *call) withLogin(username string, encrypted []byte) (context.Context, error) {
	if username == "" {
		return c.r.Context(), nil
	}
	password, err := c.cfg.Key.Decrypt(encrypted, username)
	return app.WithPullCredentials(c.r.Context(), app.PullCredentials{Username: username, Password: string(password)}), err
}

func (c *call) stopApp() (any, error) {
	a, err := c.pathApp()
	if err == nil && a.status != nil {
		err = c.changeAll(&a, func() (err error) {
			if !a.status.App.Stopped {
				a.status.App, err = c.lattice.SetStopped(c.r.Context(), a.App, true)
			}
			return err
		})
	}

	for _, p := range a.all() {
		if err == nil && p.status != nil { // else a start right after this would keep the containers
			err = c.waitFor(p.App, func(st app.Status) (bool, error) { return len(st.Instances) == 0, nil })
		}
	}
	if err != nil {
		return nil, err
	}
	return c.appResource(a), nil
}

// holdTime is how long an answer waits for something to happen. Clients ask again every 3 seconds,
// so an answer that waits saves them that time. Proxies in between cut off slow answers.
const holdTime = 25 * time.Second

// waitFor calls done with the state of a Lattice app until it returns true, an error, or holdTime
// has passed.
func (c *call) waitFor(name string, done func(app.Status) (bool, error)) error {
	c.release()
	ctx, cancel := context.WithTimeout(c.r.Context(), holdTime)
	defer cancel()

	var result error
	err := c.lattice.WatchApp(ctx, name, func(st app.Status) error {
		ready, err := done(st)
		if ready || err != nil {
			result = err
			return errDone
		}
		return nil
	})
	if err == errDone || (ctx.Err() != nil && c.r.Context().Err() == nil) {
		return result
	}
	return err
}

// errDone ends a stream.
var errDone = errors.New("done")

// waitStarted returns when an instance of the app runs, or an error if it doesn't start.
func (c *call) waitStarted(a app.App) error {
	return c.waitFor(a.Name, func(st app.Status) (bool, error) {
		if r := st.App.Rollout; r != nil && r.State == app.RolloutFailed && r.To == a.Revision {
			return true, rolloutError(st.App)
		}
		if in, waits := st.WaitsForData(); waits && !st.App.RestoresData(time.Now()) {
			return true, startError(in.Reason)
		}

		crashed := 0
		reason := ""
		for _, in := range current(st) {
			unplaceable := in.Cause == app.CauseRoom || in.Cause == app.CausePlatform
			if in.Started() || (unplaceable && len(st.Instances) == len(current(st))) { // clients show why it waits
				return true, nil
			}
			if in.State == app.Crashed && in.Crashes > 1 {
				crashed++
				reason = in.Reason
			}
		}
		if crashed > 0 && crashed == st.App.DesiredInstances() {
			return true, startError(reason)
		}
		return st.App.DesiredInstances() == 0, nil
	})
}

func rolloutError(a app.App) error {
	text := fmt.Sprintf("%s. It is back at revision %d, without the changes.", a.FailureText(), a.Rollout.From)
	if a.GuardsData() && !a.AutoRestoreData {
		text += " If the update has changed its volumes, it isn't started: " + app.DataChangedAdvice(a.Name) + "."
	}
	return startError(text)
}

func startError(reason string) error {
	reason = strings.Replace(reason, "specify one after '--'", "set one with `cf push -c`, in the manifest or in a Procfile", 1) // for ltc
	return &apiError{http.StatusUnprocessableEntity, 170015, "CF-RunnerError", "The app doesn't start: " + reason}
}

// current returns the instances of the wanted revision that aren't about to stop.
func current(st app.Status) []app.Instance {
	return slices.DeleteFunc(slices.Clone(st.Instances), func(in app.Instance) bool {
		return !in.IsCurrent(st.App) && in.State != app.Unclaimed
	})
}
