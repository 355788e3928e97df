package cells

import (
	"context"
	"errors"
	"io"

	"lattice/app"
)

// ErrImageFailed is returned while an image is read-only after a disk error.
var ErrImageFailed = errors.New("the volume's image has failed")

// VolumeImages is the part of a cell's storage that deals with snapshots. Volumes are named by their IDs. Methods may
// be called concurrently, and changes are durable when a method returns successfully. The error is app.ErrNotFound if
// the cell has no such image or snapshot, and app.ErrConflict if the volume's state doesn't currently allow the
// operation.
type VolumeImages interface {
	// Desired returns the volumes of the brain's last desired state, which survives restarts, sorted by ID. No volume's
	// epoch ever decreases. saved is false until that state is on the disk. The caller must not change the result.
	Desired() (all []app.DesiredVolume, saved bool)

	// DesiredFor returns the volume with the given ID from Desired, and whether the volume was found.
	DesiredFor(id string) (v app.DesiredVolume, ok bool)

	// Image returns the state of a volume, without CurrentAt. ok is false if the volume is a plain directory or not on
	// this cell. Image doesn't wait for other operations.
	Image(id string) (image app.VolumeImage, ok bool)

	// Changed returns a channel that is closed by the next change of Desired or of an Image. Call Changed before
	// reading either.
	Changed() <-chan struct{}

	// Unchanged flushes the containers' writes to the disk, and returns the snapshots that have the same content as the
	// live data, oldest first. Nothing is written if the volume is idle.
	Unchanged(id string) (snapshots []string, err error)

	// Snapshot takes a snapshot of every volume under the same name, or of no volume if there is an error. Snapshot
	// sets s.At, s.Epoch and, if empty, s.Name; each volume records its own epoch. An existing snapshot of that name is
	// kept. To capture several volumes at the same moment, the caller must pause their containers. The snapshots are
	// pinned until release is called.
	Snapshot(ids []string, s app.Snapshot) (taken app.Snapshot, release func(), err error)

	// Pin returns the read-only directory with a snapshot's files, as seen by containers. The directory can be passed
	// to ReadVolumeFiles, and stays until release is called, even if the snapshot is deleted.
	Pin(id, name string) (dir string, release func(), err error)

	// DeleteSnapshot deletes a snapshot of any kind; a missing snapshot is not an error. DeleteSnapshot refuses to
	// delete a pinned hidden snapshot, the base of an epoch that has yet to begin here, and a copy's snapshots
	// (except stranded snapshots) while the volume is fenced.
	DeleteSnapshot(id, name string) error

	// Send writes a snapshot as an uncompressed stream. With a parent, which the receiver must have, the stream
	// contains only the differences.
	Send(ctx context.Context, id, name, parent string, w io.Writer) error

	// Receive adds the snapshot s to this cell's copy, completely or not at all, and creates the copy if necessary. A
	// snapshot of that name is replaced. r is a stream of Send, and must fail once ctx is done. from and epoch are the
	// sender and the sender's epoch. Both before and after the stream, Desired must have the volume with that primary
	// and epoch, and with neither Fence nor Discard. So once Desired shows a fence, no snapshot is added.
	Receive(ctx context.Context, id, from string, epoch uint64, s app.Snapshot, r io.Reader) error

	// PrepareMove makes the last snapshot of a move possible if any of the volumes is unwritable: it releases the room that
	// is held back for that, and mounts failed images again. No container may use the volumes meanwhile.
	PrepareMove(ids []string) error

	// Unwritten returns the bytes that have been written to images, and that their disk doesn't count yet. It doesn't wait.
	Unwritten() int64

	// Strand changes the kind of a snapshot to app.SnapshotStranded.
	Strand(id, name string) error

	// Create atomically creates a volume, as an image or a plain directory. fill writes the content to an empty
	// directory, and may also call WriteVolumeFiles.
	Create(ctx context.Context, id string, k app.VolumeKey, asImage bool, fill func(dir string) error) error

	// Clone creates the image newID with the content of a snapshot.
	Clone(ctx context.Context, id, name, newID string, k app.VolumeKey) error

	// Fork creates the volume newID as a writable snapshot inside the image of id, which may be a copy. The new volume counts as a
	// plain directory, and outlasts everything that happens to id. It never has app.ArchiveDir.
	Fork(ctx context.Context, id, name, newID string, k app.VolumeKey) error

	// Dir returns the directory that containers mount, for an image or a plain volume. Dir never creates a volume.
	Dir(id string) (string, error)
}

// StopUsers stops the containers that use any of the volumes, and keeps such containers from starting until resume is
// called. Unless force is set, StopUsers returns an error instead of interrupting work that can't simply be started
// again, such as a task.
type StopUsers func(ctx context.Context, ids []string, force bool) (resume func(), err error)
