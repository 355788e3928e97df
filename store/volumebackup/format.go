package volumebackup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"time"

	"lattice/app"
)

// Backups are never rewritten, so a location has a format, and so has each backup in it.
const (
	locationFormat = 1 // in formatFile; covers the layout, and the WAL with its keys
	backupFormat   = 1 // in a snapshot's tags, or in the description of an archive

	formatFile = "format.json"

	// formatInterval is how long the format of a location on a server isn't read again. The server may charge for each request.
	formatInterval = time.Minute
)

// A formatCheck is a look at the marker of a location that has found no newer format.
type formatCheck struct {
	at       time.Time
	isMarked bool
}

// guarded is the files of a location. It fails with app.ErrNewerFormat if a newer version has used the location, and marks the location
// along with the first file that stays there.
type guarded struct{ at *location }

func (g guarded) check(ctx context.Context) (*formatCheck, error) {
	_, isLocal := g.at.files.(directory)
	if last := g.at.checked.Load(); last != nil && !isLocal && time.Since(last.at) < formatInterval {
		return last, nil
	}

	marker, err := readSmall(ctx, g.at.files, formatFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := app.CheckFormat("the location of the backups", app.FormatOf(marker), locationFormat); err != nil {
		return nil, err
	}

	now := &formatCheck{at: time.Now(), isMarked: err == nil}
	g.at.checked.Store(now)
	return now, nil
}

func (g guarded) put(ctx context.Context, name string, r io.Reader, size int64) error {
	checked, err := g.check(ctx)
	if err != nil {
		return err
	}
	if err := g.at.files.put(ctx, name, r, size); err != nil || checked.isMarked || isTemporary(name) {
		return err
	}

	// A backup is as good without the marker, so after a failure the next file tries again.
	marker, _ := json.Marshal(app.FormatMarker{Format: locationFormat})
	if g.at.files.put(ctx, formatFile, bytes.NewReader(marker), int64(len(marker))) == nil {
		g.at.checked.Store(&formatCheck{at: checked.at, isMarked: true})
	}
	return nil
}

func (g guarded) open(ctx context.Context, name string, offset, length int64) (io.ReadCloser, int64, error) {
	if _, err := g.check(ctx); err != nil {
		return nil, 0, err
	}
	return g.at.files.open(ctx, name, offset, length)
}

func (g guarded) size(ctx context.Context, name string) (int64, error) {
	if _, err := g.check(ctx); err != nil {
		return 0, err
	}
	return g.at.files.size(ctx, name)
}

func (g guarded) remove(ctx context.Context, name string) error {
	if _, err := g.check(ctx); err != nil {
		return err
	}
	return g.at.files.remove(ctx, name)
}

func (g guarded) list(ctx context.Context, dir string, deep bool) ([]entry, error) {
	if _, err := g.check(ctx); err != nil {
		return nil, err
	}
	return g.at.files.list(ctx, dir, deep)
}
