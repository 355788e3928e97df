package client

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"

	"lattice/api"
	"lattice/app"
)

// UploadDeploy deploys the tar stream that write makes, and returns when the brain has the files.
func (c *Client) UploadDeploy(ctx context.Context, r api.DeployUpload, write func(io.Writer) error) (app.Deploy, error) {
	e := api.UploadDeploy.With("name", r.Name).With("compose", r.Compose).With("reset", r.Reset)
	if r.Rehearse != nil {
		e = e.With("rehearse", strconv.FormatBool(*r.Rehearse))
	}
	if r.Branch != "" {
		var images []string
		for name, image := range r.Images {
			images = append(images, name+"="+image)
		}
		e = e.With("branch", r.Branch).With("image", images).With("no_files", r.NoFiles)
	}
	return upload(ctx, c, e, write)
}

// ImportVolume makes a volume from the tar stream that write makes. The result has its cell, and the new name of a replaced volume.
func (c *Client) ImportVolume(ctx context.Context, r api.VolumeImport, write func(io.Writer) error) (app.VolumeProgress, error) {
	name, own, _ := strings.Cut(r.Volume.String(), "/")
	e := api.ImportVolume.At(name).With("volume", own).With("cell", r.Cell).With("replace", r.Replace)
	return upload(ctx, c, e, write)
}

// upload sends what write makes as a gzipped body. If write fails, the body is cut off, so that the brain keeps nothing, and the error
// is write's.
func upload[Out any](ctx context.Context, c *Client, e api.Endpoint[api.None, Out], write func(io.Writer) error) (out Out, err error) {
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
