package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"lattice/api"
	"lattice/app"
)

// Releases returns the last releases of each project, newest first.
func (c *Client) Releases(ctx context.Context) ([]app.Release, error) {
	return c.call(ctx, api.ListDeploys, nil)
}

// StartDeploy asks the brain to deploy files, and returns without waiting for the deploy to end.
func (c *Client) StartDeploy(ctx context.Context, r app.DeployRequest) (app.Release, error) {
	return c.call(ctx, api.StartDeploy, r)
}

// PlanDeploy returns the changes that StartDeploy would make.
func (c *Client) PlanDeploy(ctx context.Context, r app.DeployRequest) (app.DeployPlan, error) {
	return c.call(ctx, api.PlanDeploy, r)
}

// FollowRelease passes the output of a deploy to print, in whole lines, and returns the finished deploy.
func (c *Client) FollowRelease(ctx context.Context, id string, print func(text string)) (app.Release, error) {
	return c.FollowReleaseFrom(ctx, id, 0, print)
}

// FollowReleaseFrom is FollowRelease without the output before an offset.
func (c *Client) FollowReleaseFrom(ctx context.Context, id string, offset int64, print func(text string)) (app.Release, error) {
	last := app.ReleaseOutput{Offset: offset}
	err := RetryStream(ctx, func(ctx context.Context) error {
		for {
			next, err := c.call(ctx, api.GetDeployOutput.At(id).With("wait", true).With("offset", last.Offset), nil)
			if err != nil {
				return err
			}
			if last = next; last.Text != "" {
				print(last.Text)
			}
			if last.Deploy.Ended() {
				return ErrDone
			}
		}
	}, func(error) {})
	if last.Deploy.ID != "" && last.Deploy.Ended() {
		err = nil
	}
	return last.Deploy, err
}

// CancelRelease cancels a queued or running deploy, without waiting for the changes to be reverted.
func (c *Client) CancelRelease(ctx context.Context, id string) error {
	return c.send(ctx, api.CancelDeploy.At(id), nil)
}

// ReserveRelease returns once no other operation changes a project. That lasts until ctx ends, the release with the key has ended, or
// the leader changes. If somebody cancels the reservation, the error is an ErrConflict, or cancelled gets that later.
func (c *Client) ReserveRelease(ctx context.Context, r app.ReleaseReservation, cancelled func(error)) error {
	result := make(chan error, 1)
	isGranted := false
	onGrant := decodeLine(func(app.Operation) error {
		isGranted = true
		return SendTo(ctx, result, nil)
	})

	go func() {
		hasWaited := false
		var err error
		_ = RetryStream(ctx, func(ctx context.Context) error {
			err = c.streamLines(ctx, api.ReserveRelease.Target, r, func(http.Header) { hasWaited = true }, withOutputLines(ctx, onGrant))
			if hasWaited && !isGranted && errors.Is(err, app.ErrUnavailable) { // it queues again at the next leader
				return err
			}
			return ErrDone
		}, func(error) {})

		switch {
		case !isGranted:
			result <- cmp.Or(ctx.Err(), err)
		case errors.Is(err, app.ErrConflict):
			cancelled(err)
		}
	}()

	return <-result
}

// ReserveEdit returns once no other operation changes the project of an app, and keeps it that way until end is called. Read the app
// after that, and change it with the context editing, which also ends if somebody cancels the reservation.
func (c *Client) ReserveEdit(ctx context.Context, name string) (editing context.Context, end func(), err error) {
	r := app.ReleaseReservation{Project: app.ProjectOf(name), Key: app.NewEditKey(), Kind: app.OperationEdit, Subject: name}
	ctx, cancel := context.WithCancelCause(ctx)
	err = c.ReserveRelease(ctx, r, cancel)

	isRefused := errors.Is(err, app.ErrInvalid) || errors.Is(err, app.ErrForbidden) // the edit itself gets a better error
	if err != nil && !isRefused {
		cancel(nil)
		return ctx, nil, err
	}
	return app.WithReleaseKey(ctx, r.Key), func() { cancel(nil) }, nil
}

// BeginRelease begins a release whose changes the caller makes with app.WithReleaseKey. The result is zero if no release is needed.
func (c *Client) BeginRelease(ctx context.Context, r app.ReleaseRequest) (app.Release, error) {
	r.Checkout = c.checkoutFor(ctx, r.Checkout)
	return c.call(ctx, api.BeginRelease, r)
}

// ExecuteRelease has the leader carry out a plan, and calls fn with each line of its progress until that returns an error. id is one of
// the plan's releases. If ctx ends as for Ctrl-C, it interrupts the work, and still passes on the remaining lines. The error is an
// ErrUnavailable if the work may be going on.
func (c *Client) ExecuteRelease(ctx context.Context, p app.ReleasePlan, id string, fn func(json.RawMessage) error) error {
	following, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()

	begun := make(chan struct{})
	defer context.AfterFunc(ctx, func() {
		defer leave()
		patient, stop := context.WithTimeout(following, CancelPatience)
		defer stop()

		select {
		case <-begun:
		case <-patient.Done():
		}
		if IsInterrupted(ctx) {
			err := c.ReportRelease(patient, id, app.ReleaseReport{Progress: app.ReportedAbandoned})
			if !errors.Is(err, app.ErrUnavailable) {
				<-patient.Done()
			}
		}
	})()

	return c.streamLines(following, api.ExecuteRelease.Target, p, func(http.Header) { close(begun) }, decodeLine(fn))
}

// ReportRelease renews or ends a release from BeginRelease. The error is an ErrConflict if the brain has given it up.
func (c *Client) ReportRelease(ctx context.Context, id string, r app.ReleaseReport) error {
	return c.send(ctx, api.ReportRelease.At(id), r)
}

// RollBackProject begins a release that restores an earlier one, and returns without waiting for its end.
func (c *Client) RollBackProject(ctx context.Context, r app.ProjectRollback) (app.Release, error) {
	return c.call(ctx, api.RollBackProject, r)
}
