package client

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"lattice/api"
	"lattice/app"
)

// UploadDeploy deploys the tar stream that write makes, and returns when the brain has the files.
func (c *Client) UploadDeploy(ctx context.Context, r api.DeployUpload, write func(io.Writer) error) (app.Release, error) {
	e := api.UploadDeploy.With("name", r.Name).With("compose", r.Compose).With("reset", r.Reset)
	if r.Rehearse != nil {
		e = e.With("rehearse", strconv.FormatBool(*r.Rehearse))
	}
	checkout := c.checkoutFor(ctx, r.Checkout)
	if checkout.Commit != "" {
		e = e.With("commit", checkout.Commit).With("subject", checkout.Subject).With("modified", checkout.Modified)
	}
	if checkout.CommitTime != 0 || checkout.Origin != "" || checkout.Path != "" {
		e = e.With("commit_time", checkout.CommitTime).With("origin", checkout.Origin).With("path", checkout.Path)
	}
	e = e.With("ignored_env", r.IgnoredEnv).With("select", r.Select.Options()).With("leave_data", r.LeaveData)
	if r.Branch != "" {
		var images []string
		for name, image := range r.Images {
			images = append(images, name+"="+image)
		}
		e = e.With("branch", r.Branch).With("image", images).With("no_files", r.NoFiles)
	}
	return c.upload(ctx, e, write)
}

// ImportVolume makes a volume from the tar stream that write makes. The result has its cell, and the new name of a replaced volume.
func (c *Client) ImportVolume(ctx context.Context, r api.VolumeImport, write func(io.Writer) error) (app.VolumeProgress, error) {
	name, own, _ := strings.Cut(r.Volume.String(), "/")
	e := api.ImportVolume.At(name).With("volume", own).With("cell", r.Cell).With("replace", r.Replace)

	id := app.NewOperationID()
	result, err := c.upload(context.WithValue(ctx, operationKey{}, id), e, write)
	if err != nil && IsInterrupted(ctx) {
		c.cancelAndReport(ctx, id)
	}
	return result, err
}

// ImportDatabase replaces the data in an app with a dump, which is nil for r.Undo, and returns the name under which the server keeps the
// old data. A read from dump may outlast the call.
func (c *Client) ImportDatabase(ctx context.Context, name string, r api.DatabaseImport, dump io.Reader) (kept string, err error) {
	e := api.ImportDatabase.At(name).With("database", r.Database).With("undo", r.Undo).With("inexact", r.Inexact)
	if r.Index != app.NoIndex {
		e = e.With("index", strconv.Itoa(r.Index))
	}

	body, w := io.Pipe()
	defer body.Close()
	unreadable := make(chan error, 1)
	go func() {
		err := writeCompressed(w, func(w io.Writer) error { return copyDump(ctx, w, dump) })
		if ctx.Err() != nil { // the body stays open, so that the brain can say what the cancellation has left
			return
		}
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			unreadable <- err
		}
		w.CloseWithError(err)
	}()

	withBody := api.Endpoint[io.Reader, api.DatabaseImportResult]{Target: e.Target}
	result, err := c.await(ctx, withBody, io.Reader(body))
	select {
	case failure := <-unreadable:
		return "", fmt.Errorf("the import failed, so %s is unchanged: read the dump: %w", name, failure)
	default:
		return result.Kept, err
	}
}

// copyDump copies a dump, which may be nil. It fails if ctx has ended, because Ctrl-C also ends the program that writes the dump.
func copyDump(ctx context.Context, w io.Writer, dump io.Reader) error {
	if dump == nil {
		return nil
	}
	if _, err := io.Copy(w, dump); err != nil {
		return err
	}
	return ctx.Err()
}

// upload sends what write makes as a gzipped body. If write fails, the body is cut off, so that the brain keeps nothing, and the error
// is write's.
func (c *Client) upload[Out any](ctx context.Context, e api.Endpoint[api.None, Out], write func(io.Writer) error) (out Out, err error) {
	body, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := writeCompressed(w, write)
		w.CloseWithError(err)
		written <- err
	}()

	err = c.exchange(ctx, e.Target, body, &out)
	body.Close()
	if failed := <-written; failed != nil && !errors.Is(failed, io.ErrClosedPipe) {
		return out, failed
	}
	return out, err
}

func writeCompressed(w io.Writer, write func(io.Writer) error) error {
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	if err := write(z); err != nil {
		return err
	}
	return z.Close()
}
