package cells

import (
	"context"
	"io"
	"log/slog"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
)

// VolumeContent returns the directory from which files are moved into a new volume. The argument is the volume's own
// directory, whose name ends with .ID.
func VolumeContent(dir string) string {
	return besideVolume(dir, ".content-")
}

// RemoveArchiveDir deletes app.ArchiveDir from the volume in dir, if it has one. It follows no link, and syncs nothing.
func RemoveArchiveDir(dir string) error {
	return safefs.In(dir, func(volume *safefs.Dir) error { return volume.RemoveAll(app.ArchiveDir) })
}

// Volumes manages storage that outlives containers. Methods may be called
// concurrently.
type Volumes interface {
	VolumeImages

	// SetDesired adopts CellDesiredState.Volumes, even if saving fails. Run reconciles the volumes with that state
	// until ctx is done.
	SetDesired([]app.DesiredVolume) error
	Run(ctx context.Context, stop StopUsers, log *slog.Logger)

	// DiskFault returns what Run has found wrong with the disk, and never waits for the disk. Changed signals every change of the
	// result.
	DiskFault() app.DiskFault

	// CanSnapshot returns nil if the cell supports volumes with snapshots, or else an error with the reason and a
	// remedy.
	CanSnapshot() error

	// Ready returns nil if containers can use a volume in the given epoch or later, or else the reason to wait. Changed
	// signals every change of the result.
	Ready(id string, epoch uint64) error

	// Converting reports whether a plain directory is about to be converted to a volume with snapshots, and the
	// conversion has met no problem. Changed signals every change of the result.
	Converting(id string) bool

	// Open returns the directory of a named volume. A missing directory is created, unless must is set, in which case
	// the error is app.ErrNotFound.
	Open(id string, k app.VolumeKey, must bool) (dir string, err error)

	// List returns all named volumes without their sizes; Size returns the size of a volume in bytes.
	List() ([]app.ReportedVolume, error)
	Size(ctx context.Context, v app.ReportedVolume) (int64, error)

	// Remove deletes a named volume and all its data. A missing volume is not an error.
	Remove(id string) error

	// Pack writes a part of a volume, which must not change meanwhile, as an archive. progress is called with the number of
	// bytes read so far. Unpack creates a volume from an archive, atomically and durably.
	Pack(id string, part app.VolumePart, w io.Writer, progress func(int64)) error
	Unpack(ctx context.Context, t app.VolumeTransfer, r io.Reader) error

	// IsSuperseded reports whether a volume with leases still has the live data that a later epoch replaces. That
	// epoch's lease doesn't cover the containers that use the old data.
	IsSuperseded(id string) bool

	// SharesImage reports whether a volume was made by Fork.
	SharesImage(id string) bool

	// Spaces measures the disk of a volume and, if there is one, the image that the volume shares.
	Spaces(id string) []diskspace.Space

	// MakeRoom returns a diskspace.ErrFull unless a volume of the given size in bytes fits.
	MakeRoom(ctx context.Context, bytes int64) error

	// Mount mounts an NFS volume and returns the mount point. The volume stays mounted until Release was called for
	// every holder. After a restart, RestoreMount registers the holders of existing mounts again.
	Mount(ctx context.Context, v app.Volume, holder string) (dir string, err error)
	RestoreMount(v app.Volume, holder string)
	Release(holder string) error

	// UnmountUnused unmounts all NFS volumes without a holder.
	UnmountUnused() error
}
