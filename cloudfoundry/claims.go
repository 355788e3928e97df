package cloudfoundry

import (
	"context"
	"slices"

	"lattice/api/client"
	"lattice/app"
)

// hasChanges reports whether the next start gives Lattice a new version of the app or of one of its processes.
func (a cfApp) hasChanges() bool {
	return a.status == nil || slices.ContainsFunc(a.all(), func(p cfApp) bool { return !p.Change.isEmpty() })
}

// claimSpace waits until no other operation changes the space of an app, and keeps it that way until end is called. After a noticeable
// wait, the app is read again. The protocol can only tell the user afterwards what the request has waited for.
func (c *call) claimSpace(a *cfApp) (end func(), err error) {
	key, endEdit, hasWaited, err := c.reserveEdit(a.App)
	if err != nil {
		return nil, err
	}

	request := c.r
	c.r = request.WithContext(app.WithReleaseKey(request.Context(), key))
	end = func() {
		c.r = request
		endEdit()
	}
	if !hasWaited {
		return end, nil
	}

	if *a, err = c.app(a.GUID); err != nil {
		end()
		return nil, err
	}
	return end, nil
}

// reserveEdit is Client.ReserveEdit. It lets other requests proceed once it has to wait, and passes the reason on as a warning.
func (c *call) reserveEdit(name string) (key string, end func(), hasWaited bool, err error) {
	lines := make(chan string)
	decided := make(chan struct{})
	ctx := client.WithOutput(c.r.Context(), func(line string) {
		select {
		case lines <- line:
		case <-decided:
		}
	})

	var editing context.Context
	go func() {
		defer close(decided)
		editing, end, err = c.lattice.ReserveEdit(ctx, name)
	}()

	for {
		select {
		case line := <-lines:
			hasWaited = true
			c.release()
			c.warn("%s", line)
		case <-decided:
			return app.ReleaseKeyFromContext(editing), end, hasWaited, err
		}
	}
}
