package containerd

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"maps"

	"lattice/cells"
	"lattice/internal/safefs"
)

// adoptText returns a volume's record as if the text files that both the volume and a stream have had been copied there, so that the
// stream's versions replace them. Nobody knows who wrote the files in a fork's copy of a mounted directory. Text is taken for code, whereas
// a repository's empty database must not replace the fork's.
func adoptText(
	ctx context.Context, open func() (io.ReadCloser, error), volume *safefs.Dir, record cells.VolumeFiles,
) (cells.VolumeFiles, error) {
	const sampleBytes = 8000 // as in Git

	record.Files = maps.Collect(maps.All(record.Files))
	err := eachFile(open, func(name string, h *tar.Header, _ io.Reader) error {
		if h.Typeflag != tar.TypeReg || record.Files[name] != "" {
			return nil
		}
		if start, err := volume.ReadStart(name, sampleBytes); err == nil && bytes.IndexByte(start, 0) < 0 {
			record.Files[name] = stateInVolume(ctx, volume, name)
		}
		return ctx.Err()
	})
	return record, err
}
