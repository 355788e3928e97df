package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"lattice/api"
	"lattice/app"
)

// CancelPatience is how long a caller whose context has ended waits for its operation to be undone.
const CancelPatience = time.Minute

// ErrDetached, as the cause with which a context ends, leaves its operations running. Any other end cancels them.
var ErrDetached = fmt.Errorf("the terminal was closed: %w", context.Canceled)

// IsInterrupted reports whether ctx has ended in a way that should cancel its operations, as after Ctrl-C.
func IsInterrupted(ctx context.Context) bool {
	return ctx.Err() != nil && !errors.Is(context.Cause(ctx), ErrDetached)
}

// Operations returns the open operations and the last ones that have ended, newest first.
func (c *Client) Operations(ctx context.Context) ([]app.Operation, error) {
	return c.call(ctx, api.ListOperations, nil)
}

// Operation returns an operation with its output.
func (c *Client) Operation(ctx context.Context, id string) (app.Operation, error) {
	return c.call(ctx, api.GetOperation.At(id), nil)
}

// FollowOperation calls update after each change of an operation, and returns it when it has ended. It outlasts a change of the leader.
func (c *Client) FollowOperation(ctx context.Context, id string, update func(app.Operation)) (last app.Operation, err error) {
	err = RetryStream(ctx, func(ctx context.Context) error {
		return c.stream(ctx, api.GetOperation.At(id).With("watch", true), nil, func(o app.Operation) error {
			last = o
			update(o)
			if o.Ended() {
				return ErrDone
			}
			return nil
		})
	}, func(error) {})
	if last.ID != "" && last.Ended() {
		return last, nil
	}
	return last, err
}

// CancelOperation cancels an operation, without waiting for it to be undone. The error is an ErrConflict if it has ended.
func (c *Client) CancelOperation(ctx context.Context, id string) error {
	return c.send(ctx, api.CancelOperation.At(id), nil)
}

type (
	outputKey    struct{}
	operationKey struct{} // for the ID that a request chooses for its operation
)

// WithOutput returns a context whose operations pass each line of their output to print. A warning begins with "warning: ".
func WithOutput(ctx context.Context, print func(line string)) context.Context {
	return context.WithValue(ctx, outputKey{}, print)
}

func printOutput(ctx context.Context, line string) {
	if print, ok := ctx.Value(outputKey{}).(func(string)); ok {
		print(line)
	}
}

// withOutputLines returns a function that prints the api.OutputLine values of a stream, and passes the other lines to next.
func withOutputLines(ctx context.Context, next func([]byte) error) func([]byte) error {
	print := decodeLine(func(l api.OutputLine) error {
		printOutput(ctx, l.Line)
		return nil
	})
	return func(line []byte) error {
		if bytes.HasPrefix(line, []byte(`{"output_line":`)) {
			return print(line)
		}
		return next(line)
	}
}

// operate is stream for an endpoint that runs an operation. If ctx ends, it cancels the operation, prints what that has left, and
// returns the cause of ctx, unless the operation has succeeded all the same.
func (c *Client) operate[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In, fn func(Out) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	following, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	begun := make(chan string, 1)
	defer context.AfterFunc(ctx, func() {
		defer leave()
		if IsInterrupted(ctx) {
			c.cancelOnceBegun(following, begun)
		}
	})()

	id := ""
	noteID := func(h http.Header) {
		id = h.Get(api.OperationHeader)
		begun <- id
	}
	err := c.streamLines(following, e.Target, in, noteID, withOutputLines(ctx, decodeLine(fn)))

	isCutOff := following.Err() != nil || errors.Is(err, app.ErrUnavailable)
	switch {
	case errors.Is(err, errStreamEnded):
		return err
	case ctx.Err() != nil && id == "":
		return ctx.Err()
	case ctx.Err() != nil && isCutOff:
		printOutput(ctx, fmt.Sprintf("The operation may still be running: 'ltc operation show %s' follows it.", id))
		return ctx.Err()
	case ctx.Err() != nil:
		printOutput(ctx, "The operation has ended: "+err.Error())
		return ctx.Err()
	case id != "" && isCutOff:
		return fmt.Errorf("%w\n'ltc operation show %s' says how the operation has ended, or follows it", err, id)
	}
	return err
}

// cancelOnceBegun cancels the operation whose ID will arrive, and gives its stream time to end, which ends following.
func (c *Client) cancelOnceBegun(following context.Context, begun <-chan string) {
	ctx, stop := context.WithTimeout(following, CancelPatience)
	defer stop()

	id := ""
	select {
	case id = <-begun:
	case <-ctx.Done():
	}
	if id == "" {
		return
	}

	if err := c.CancelOperation(ctx, id); err == nil || errors.Is(err, app.ErrConflict) {
		<-ctx.Done()
	}
}

// cancelAndReport cancels an operation that nothing follows, after ctx has ended, and prints what that has left.
func (c *Client) cancelAndReport(ctx context.Context, id string) {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), CancelPatience)
	defer stop()

	if err := c.CancelOperation(ctx, id); errors.Is(err, app.ErrNotFound) { // it never began
		return
	}
	o, err := c.FollowOperation(ctx, id, func(app.Operation) {})
	if err != nil {
		printOutput(ctx, fmt.Sprintf("The operation may still be running: 'ltc operation show %s' follows it.", id))
		return
	}
	printOutput(ctx, "The operation has ended: "+cmp.Or(o.Error, "it had already succeeded"))
}

// StopProject returns when all apps of a project have stopped.
func (c *Client) StopProject(ctx context.Context, project string) error {
	_, err := c.await(ctx, api.StopProject.At(project), nil)
	return err
}

// StartProject starts the apps of a project, each after its dependencies.
func (c *Client) StartProject(ctx context.Context, project string) error {
	_, err := c.await(ctx, api.StartProject.At(project), nil)
	return err
}

// RemoveProject removes a project's apps, tasks and schedules, and only the volumes that removal names.
func (c *Client) RemoveProject(ctx context.Context, project string, removal api.ProjectRemoval) error {
	_, err := c.await(ctx, api.RemoveProject.At(project), removal)
	return err
}
