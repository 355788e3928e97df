package client

import (
	"context"
	"io"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// Diagnose returns the results of the brain's health checks.
func (c *Client) Diagnose(ctx context.Context) ([]app.Finding, error) {
	return c.call(ctx, api.Diagnose, nil)
}

// Problems returns the background work that keeps failing.
func (c *Client) Problems(ctx context.Context) ([]app.Problem, error) {
	return c.call(ctx, api.ListProblems, nil)
}

// SupportFiles returns diagnostic files of the brain, by name.
func (c *Client) SupportFiles(ctx context.Context) (map[string][]byte, error) {
	return c.call(ctx, api.GetSupportFiles, nil)
}

// Snapshot writes a consistent copy of the brain's store to w. After an
// error, the written data is unusable.
func (c *Client) Snapshot(ctx context.Context, w io.Writer) error {
	resp, err := c.do(ctx, api.GetStoreSnapshot.Target, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(w, resp.Body); err != nil {
		return c.networkError(ctx, err)
	}
	return nil
}

// DownloadCLI downloads the ltc binary for a platform. open is called with the size and SHA-256 (hex), and returns the
// writer for the binary, or nil to cancel the download. The caller must verify the checksum.
func (c *Client) DownloadCLI(ctx context.Context, goos, goarch string, open func(size int64, sum string) (io.Writer, error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	slow := time.AfterFunc(c.timeout, func() { cancel(c.timeoutError()) })
	resp, err := c.do(ctx, api.DownloadClient.At(goos, goarch).Target, nil)
	slow.Stop()
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	sum := strings.Trim(resp.Header.Get("ETag"), `"`)
	if len(sum) != 64 || resp.ContentLength <= 0 {
		return api.Errorf(app.ErrUnavailable, "unexpected response from %s: check that this is the address of the brain's API", c.URL())
	}

	to, err := open(resp.ContentLength, sum)
	if err != nil || to == nil {
		return err
	}

	n, err := io.Copy(to, io.LimitReader(c.limitIdle(resp.Body, cancel), resp.ContentLength))
	if err == nil && n < resp.ContentLength {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return c.networkError(ctx, err)
	}
	return nil
}
