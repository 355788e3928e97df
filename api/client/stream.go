package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"lattice/api"
	"lattice/app"
)

// errStreamEnded is returned when a stream ends without an error line, which
// is normal only for finite streams.
var errStreamEnded = api.Errorf(app.ErrUnavailable, "the brain closed the stream: check that it is running")

// decodeLine returns a function that decodes a line for fn.
func decodeLine[T any](fn func(T) error) func([]byte) error {
	return func(line []byte) error {
		var v T
		if err := json.Unmarshal(line, &v); err != nil {
			return fmt.Errorf("decode a line of the brain's response: %w", err)
		}
		return fn(v)
	}
}

// stream calls fn with each value of a response. It always returns an error, errStreamEnded if there is no other.
func (c *Client) stream[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In, fn func(Out) error) error {
	return c.streamLines(ctx, e.Target, in, func(http.Header) {}, decodeLine(fn))
}

// await is operate for a stream with one value, which it returns.
func (c *Client) await[In, Out any](ctx context.Context, e api.Endpoint[In, Out], in In) (result Out, err error) {
	arrived := false
	err = c.operate(ctx, e, in, func(v Out) error {
		result = v
		arrived = true
		return nil
	})
	if errors.Is(err, errStreamEnded) && arrived {
		err = nil
	}
	return result, err
}

// streamLines calls header with the response's header, and then fn with each non-empty line. It returns like stream.
func (c *Client) streamLines(ctx context.Context, to api.Target, in any, header func(http.Header), fn func([]byte) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	slow := time.AfterFunc(c.timeout, func() { cancel(c.timeoutError()) })
	release, err := c.opening.Acquire(ctx, "")
	if err != nil {
		slow.Stop()
		return c.networkError(ctx, err)
	}

	resp, err := c.do(ctx, to, in)
	release()
	if err != nil {
		slow.Stop()
		return err
	}
	defer resp.Body.Close()

	if !slow.Stop() {
		return c.timeoutError()
	}

	header(resp.Header)
	lines := bufio.NewReaderSize(c.limitIdle(resp.Body, cancel), 8<<10)
	for {
		line, err := readLine(lines)
		switch {
		case err == io.EOF && ctx.Err() == nil: // a brain that notices our disconnect ends its response normally
			return errStreamEnded
		case err != nil && ctx.Err() == nil && len(c.Addresses()) > 1:
			return &api.Error{Message: "the brain has stopped answering, or the leader has changed", Kinds: []error{app.ErrUnavailable, err}}
		case err != nil:
			return c.networkError(ctx, err)
		case len(line) == 0: // heartbeat
		case bytes.HasPrefix(line, []byte(`{"error":`)):
			return lastLine(line)
		default:
			if err := fn(line); err != nil {
				return err
			}
		}
	}
}

// lastLine returns the error in the last line of a stream.
func lastLine(line []byte) error {
	var body api.ErrorBody
	if err := json.Unmarshal(line, &body); err != nil {
		return fmt.Errorf("decode the last line of the brain's response: %w", err)
	}
	return body.Error.Err()
}

// readLine returns the next line without the newline. The result is valid until the next call. A final line without a
// newline was cut off, and is an error.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if err == bufio.ErrBufferFull {
		long := bytes.Clone(line)
		for err == bufio.ErrBufferFull && len(long) < maxResponse {
			line, err = r.ReadSlice('\n')
			long = append(long, line...)
		}
		line = long
	}
	if err == bufio.ErrBufferFull {
		err = fmt.Errorf("line longer than %d bytes", maxResponse)
	}
	if err == io.EOF && len(line) > 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return bytes.TrimSuffix(line, []byte("\n")), err
}

// idleTimeoutReader fails when a read takes longer than the timeout. The
// time between reads is not limited, so consumers can be slow.
type idleTimeoutReader struct {
	r       io.Reader
	timer   *time.Timer
	timeout time.Duration
}

func (c *Client) limitIdle(r io.Reader, cancel context.CancelCauseFunc) *idleTimeoutReader {
	timer := time.AfterFunc(c.streamIdleTimeout, func() {
		cancel(api.Errorf(app.ErrUnavailable, "lost the connection to the brain at %s: no data for %s", c.URL(), c.streamIdleTimeout))
	})
	return &idleTimeoutReader{r, timer, c.streamIdleTimeout}
}

func (r *idleTimeoutReader) Read(p []byte) (int, error) {
	r.timer.Reset(r.timeout)
	defer r.timer.Stop()
	return r.r.Read(p)
}
