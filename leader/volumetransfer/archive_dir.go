package volumetransfer

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"path"

	"github.com/klauspost/compress/zstd"

	"lattice/app"
)

// maxPackedWindow limits the memory that a cell's stream can make us use, in bytes.
const maxPackedWindow = 8 << 20

// ReadArchiveDir calls each for every regular file directly in a volume's app.ArchiveDir, in any order. It first waits until no
// container uses the volume, and none can use it meanwhile. A volume without that directory has no files, and neither does one
// that has a link in its place. The names are the container's, and have no slash. each needn't read all of the content, and its
// first error ends the call.
func (b *Backups) ReadArchiveDir(ctx context.Context, volumeID string, each func(name string, size int64, content io.Reader) error) error {
	v, err := b.vc.volumes.Find(volumeID, app.VolumeKey{})
	if err != nil {
		return err
	}

	t := app.VolumeTransfer{Part: app.OnlyArchiveDir}
	err = b.vc.send(ctx, v, t, func(app.VolumeProgress) {}, func(packed io.Reader) error { return eachArchivedFile(packed, each) })
	if err != nil {
		return fmt.Errorf("read %s in volume %s: %w", app.ArchiveDir, v.VolumeKey, err)
	}
	return nil
}

func eachArchivedFile(packed io.Reader, each func(name string, size int64, content io.Reader) error) error {
	z, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxPackedWindow))
	if err != nil {
		return err
	}
	defer z.Close()

	for files := tar.NewReader(z); ; {
		h, err := files.Next()
		if err == io.EOF {
			_, err = io.Copy(io.Discard, z) // a cell that has failed between two files says so at the very end
			return err
		}
		if err != nil {
			return err
		}

		dir, name := path.Split(path.Clean(h.Name))
		switch {
		case dir != app.ArchiveDir+"/":
		case h.Typeflag == tar.TypeLink: // only from a cell that sends the whole volume
			return fmt.Errorf("the cell has sent the hard link %.200q without its content: upgrade the cell", name)
		case h.Typeflag == tar.TypeReg:
			if err := each(name, h.Size, files); err != nil {
				return err
			}
		}
	}
}
