package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"lattice/api"
	"lattice/app"
	"lattice/app/logcodec"
	"lattice/app/sessions"
	"lattice/app/wire"
)

// WatchDesiredState calls fn with the complete desired state of the cell, at once and after every change, like
// WatchApp. The error is ErrNotFound if the cell hasn't joined. This and the following methods need the cell's
// certificate. fn must not modify what the assignments refer to, which later calls may share.
func (c *Client) WatchDesiredState(ctx context.Context, cell string, fn func(wire.CellDesiredState) error) error {
	var decoder desiredStateDecoder
	return c.streamLines(ctx, api.WatchDesiredState.At(cell).Target, api.None(nil), func(http.Header) {}, func(line []byte) error {
		w, err := decoder.decode(line)
		if err != nil {
			return fmt.Errorf("decode the desired state: %w", err)
		}
		return fn(w)
	})
}

// SendReport reports everything that runs on the cell r.Cell.
func (c *Client) SendReport(ctx context.Context, r wire.CellReport) error {
	short := usageReport(r)
	r.Checksum = short.Checksum
	if c.reported.Swap(r.Checksum) == r.Checksum && len(short.Usage) > 0 {
		// A brain that has restarted needs the whole report.
		if err := c.send(ctx, api.SendUsageReport.At(r.Cell), short); err == nil || errors.Is(err, app.ErrUnavailable) {
			return err
		}
	}
	return c.send(ctx, api.SendReport.At(r.Cell), r)
}

// usageReport returns r with Checksum and Usage instead of Instances.
func usageReport(r wire.CellReport) wire.CellReport {
	sum := sha256.New()
	enc := json.NewEncoder(sum)
	var in app.Instance // one copy for all, because it's large and escapes
	for _, in = range r.Instances {
		r.Usage = append(r.Usage, in.SwapUsage(app.InstanceUsage{}))
		_ = enc.Encode(&in) // our own types can always be encoded
	}
	r.Instances = nil
	r.Checksum = hex.EncodeToString(sum.Sum(nil))
	return r
}

// maxLogBatch is the size at which a batch of log lines is sent, in bytes.
// It leaves room for one more line of maximum length below the server's
// limit of 16 MiB.
const maxLogBatch = 4 << 20

var logBatches = sync.Pool{New: func() any { return new([]byte) }}

// SendLogs sends any number of log lines to the brain. After an error, some lines may have arrived, but resending is
// safe.
func (c *Client) SendLogs(ctx context.Context, cell string, lines []app.LogLine) error {
	reused := logBatches.Get().(*[]byte)
	batch := *reused
	var enc logcodec.Encoder
	for i := range lines {
		batch = enc.Append(batch, &lines[i])
		if len(batch) < maxLogBatch && i < len(lines)-1 {
			continue
		}
		if err := c.exchangeInTime(ctx, api.SendLogs.At(cell).Target, bytes.NewReader(batch), nil); err != nil {
			return err
		}
		batch = batch[:0]
	}

	*reused = batch
	logBatches.Put(reused) // not after an error, when the transport may still read it
	return nil
}

// LogCursors returns the Seq of the last line the brain has of each
// instance. Instances without lines are missing.
func (c *Client) LogCursors(ctx context.Context, cell string, guids []string) (map[string]uint64, error) {
	return c.call(ctx, api.GetLogCursors.At(cell), guids)
}

// WatchRoutes calls fn with the complete route table of a cell's router and
// then with every change, until ctx is done, the connection breaks or fn
// fails.
func (c *Client) WatchRoutes(ctx context.Context, cell string, fn func(wire.RouteUpdate) error) error {
	return c.stream(ctx, api.WatchRoutes.At(cell), nil, fn)
}

// SendRouterReport reports the state of the router on the cell r.Cell.
func (c *Client) SendRouterReport(ctx context.Context, r wire.RouterReport) error {
	return c.send(ctx, api.SendRouterReport.At(r.Cell), r)
}

// ShareACME carries out a request of a cell's router for the shared ACME certificates.
func (c *Client) ShareACME(ctx context.Context, cell string, r wire.ACMERequest) (wire.ACMEResponse, error) {
	return c.call(ctx, api.ShareACME.At(cell), r)
}

// AppsCertificate requests a certificate (PEM) for the names in the signing
// request.
func (c *Client) AppsCertificate(ctx context.Context, cell string, csr []byte) ([]byte, error) {
	out, err := c.call(ctx, api.IssueAppsCertificate.At(cell), api.CertificateRenewal{CSR: string(csr)})
	return []byte(out.Certificate), err
}

// WatchPendingSessions calls fn with all sessions that wait for the cell, at
// once and after every change.
func (c *Client) WatchPendingSessions(ctx context.Context, cell string, fn func([]sessions.Pending) error) error {
	return c.stream(ctx, api.WatchPendingSessions.At(cell), nil, fn)
}

// ConnectSession connects the cell to a pending session.
func (c *Client) ConnectSession(ctx context.Context, cell, id string) (sessions.Conn, error) {
	return c.dialSession(ctx, api.ConnectSession.At(cell, id).Target)
}
