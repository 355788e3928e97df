package volumetransfer

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
)

// Import implements server.Backups. It is a restore from a user's archive, so a volume that it replaces is kept.
func (b *Backups) Import(ctx context.Context, r api.VolumeImport, archive io.Reader) (app.VolumeProgress, error) {
	existing := b.vc.volumes.List()
	i := slices.IndexFunc(existing, func(v app.VolumeStatus) bool {
		return v.VolumeKey == r.Volume && v.State != app.VolumeRemoving && v.State != app.VolumeSpare
	})
	switch {
	case i >= 0 && !r.Replace:
		return app.VolumeProgress{}, fmt.Errorf("volume %s %w", r.Volume, app.ErrExists)
	case i >= 0 && existing[i].IsLost(): // a restore would forget it
		return app.VolumeProgress{}, app.Conflict("volume %s is lost, so its data can't be kept: wait for its cell, or remove it first", r.Volume)
	}

	source := app.VolumeBackup{Volume: r.Volume, Cell: cellForImport(r.Volume, b.vc.sched.Cells(), existing)}
	if source.Cell == "" {
		return app.VolumeProgress{}, app.WithRemedies(app.Conflict("no cell is available for the volume"),
			app.NewRemedy("shows their states", "cell", "list"))
	}

	request := api.VolumeRestoreRequest{Cell: r.Cell}
	return b.restore(ctx, []app.VolumeBackup{source}, request, func(_ app.VolumeBackup, v app.StoredVolume) error {
		limitMB := b.vc.volumes.SizeLimitMB(v)
		packed, w := io.Pipe()
		repacked := make(chan error, 1)
		go func() {
			err := repack(w, archive, int64(limitMB)<<20)
			w.CloseWithError(err)
			repacked <- err
		}()

		err := b.vc.receive(ctx, v, app.VolumeTransfer{AsImage: b.vc.volumes.RestoresAsImage(v)}, packed)
		packed.Close()
		switch bad := <-repacked; {
		case errors.Is(bad, errTooLarge):
			return app.Invalid("the data is larger than the volume's size limit of %s, so nothing was imported: "+
				"raise the limit with 'ltc volume set'", human.Size(int64(limitMB)<<20))
		case bad != nil && !errors.Is(bad, io.ErrClosedPipe):
			return app.Invalid("can't read the archive, so nothing was imported: %v", bad)
		}
		return err
	})
}

// cellForImport returns the cell for a new volume, or "". It prefers the cell with most of the project's volumes, because an app
// can only mount volumes of one cell, and then the one with the most unreserved disk space.
func cellForImport(key app.VolumeKey, cells []app.Cell, existing []app.VolumeStatus) string {
	cells = slices.DeleteFunc(slices.Clone(cells), func(c app.Cell) bool { return !c.IsSchedulable() })
	if len(cells) == 0 {
		return ""
	}

	related := map[string]int{}
	for _, v := range existing {
		if app.ProjectOf(v.Owner()) == app.ProjectOf(key.Owner()) && v.App == key.App && v.Index == key.Index {
			related[v.Cell]++
		}
	}

	free := func(c app.Cell) int { return c.Capacity.DiskMB - c.Used.DiskMB }
	return slices.MaxFunc(cells, func(a, b app.Cell) int {
		return cmp.Or(cmp.Compare(related[a.ID], related[b.ID]), cmp.Compare(free(a), free(b)), cmp.Compare(b.ID, a.ID))
	}).ID
}

var errTooLarge = errors.New("it is too large")

// bytesPerFile is about what btrfs needs for a file's metadata, which counts towards a volume's size limit.
const bytesPerFile = 512

// repack converts a tar stream to the format in which cells receive volumes. It keeps owners, modes and times, but only the extended
// attributes that any user can set, because a cell writes them as root. The result is only complete if all of the stream was read.
// The error is errTooLarge if the files take more than limit bytes; 0 is no limit.
func repack(w io.Writer, archive io.Reader, limit int64) error {
	z, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return err
	}

	source := &endDetector{Reader: archive}
	in := tar.NewReader(source)
	out := tar.NewWriter(z)
	var used int64
	for count := 0; ; count++ {
		h, err := in.Next()
		if err == io.EOF && count == 0 {
			return errors.New("it is empty")
		}
		if err == io.EOF && source.hasEnded {
			return errors.New("it is cut off, because the blocks that end a tar archive are missing")
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		if h.Typeflag == tar.TypeXGlobalHeader {
			continue
		}

		if limit > 0 && h.Size > limit-used-bytesPerFile {
			return errTooLarge
		}
		used += h.Size + bytesPerFile

		if err := out.WriteHeader(plainHeader(h)); err != nil {
			return err
		}
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
	}

	if _, err := io.Copy(io.Discard, io.LimitReader(archive, 1<<20)); err != nil { // the padding, and the checksum
		return err
	}
	if err := out.Close(); err != nil {
		return err
	}
	return z.Close()
}

// An endDetector notes whether anybody has tried to read beyond the end.
type endDetector struct {
	io.Reader
	hasEnded bool
}

func (d *endDetector) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	d.hasEnded = n == 0 && err == io.EOF
	return n, err
}

func plainHeader(h *tar.Header) *tar.Header {
	plain := &tar.Header{
		Format:     tar.FormatPAX,
		Typeflag:   h.Typeflag,
		Name:       h.Name,
		Linkname:   h.Linkname,
		Size:       h.Size,
		Mode:       h.Mode,
		Uid:        h.Uid,
		Gid:        h.Gid,
		ModTime:    h.ModTime,
		PAXRecords: map[string]string{},
	}
	if h.Typeflag == tar.TypeGNUSparse { // the reader fills in the holes, and the cell makes them again
		plain.Typeflag = tar.TypeReg
	}

	for key, value := range h.PAXRecords {
		if strings.HasPrefix(key, "SCHILY.xattr.user.") || strings.HasPrefix(key, "SCHILY.xattr.system.posix_acl_") {
			plain.PAXRecords[key] = value
		}
	}
	return plain
}
