package volumes

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// maxWindow limits the memory that an archive can make us use, in bytes.
const maxWindow = 8 << 20

// Pack writes a part of a named volume, which must not change meanwhile, as a tar archive compressed with zstd. progress is
// called with the number of uncompressed bytes written so far.
func (v *Volumes) Pack(id string, part app.VolumePart, w io.Writer, progress func(int64)) error {
	dir, err := v.Dir(id)
	if err != nil {
		return err
	}
	if err := writeRecord(w, dir); err != nil {
		return fmt.Errorf("read the volume: %w", err)
	}

	z, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return err
	}

	write := tarball.WriteExactPart
	if part == app.OnlyArchiveDir { // the brain reads these files one by one
		write = tarball.WritePlainPart
	}

	err = safefs.In(dir, func(d *safefs.Dir) error { return write(&meter{w: z, progress: progress}, d, part.Has) })
	if err = errors.Join(err, z.Close()); err != nil {
		return fmt.Errorf("read the volume: %w", err)
	}
	return nil
}

// A meter calls progress for every few megabytes.
type meter struct {
	w           io.Writer
	progress    func(int64)
	done, asked int64
}

func (m *meter) Write(p []byte) (int, error) {
	n, err := m.w.Write(p)
	m.done += int64(n)
	if m.done-m.asked >= 4<<20 {
		m.asked = m.done
		m.progress(m.done)
	}
	return n, err
}

// MakeRoom returns a diskspace.ErrFull unless a volume of the given size in bytes fits.
func (v *Volumes) MakeRoom(ctx context.Context, bytes int64) error {
	return v.Disk.Need(ctx, v.dir, bytes)
}

// Unpack creates a named volume, atomically and durably, from an archive written by Pack.
func (v *Volumes) Unpack(ctx context.Context, t app.VolumeTransfer, r io.Reader) error {
	err := v.Create(ctx, t.ID, t.Key, t.AsImage, func(dir string) error {
		in := bufio.NewReader(r)
		if err := readRecord(in, dir); err != nil {
			return err
		}
		if err := v.unpack(ctx, dir, in); err != nil || t.Part != app.WithoutArchiveDir {
			return err
		}
		return cells.RemoveArchiveDir(dir)
	})
	if err != nil {
		return fmt.Errorf("write volume %s: %w", t.Key, err)
	}
	return nil
}

// An archive begins with the volume's cells.VolumeFiles, if it has any, in a frame that
// programs which decompress zstd skip.
const (
	skippableFrame = 0x184d2a50
	maxRecord      = 64 << 20 // bytes
)

func writeRecord(w io.Writer, dir string) error {
	files, err := cells.ReadVolumeFiles(dir)
	if err != nil || files.Digest == "" {
		return err
	}

	data, err := json.Marshal(files)
	if err != nil {
		return err
	}

	head := binary.LittleEndian.AppendUint32(nil, skippableFrame)
	_, err = w.Write(append(binary.LittleEndian.AppendUint32(head, uint32(len(data))), data...))
	return err
}

func readRecord(r *bufio.Reader, dir string) error {
	head, err := r.Peek(8)
	if err != nil || binary.LittleEndian.Uint32(head) != skippableFrame {
		return nil // there is no record; unpacking finds any other problems
	}

	size := binary.LittleEndian.Uint32(head[4:])
	if size > maxRecord {
		return fmt.Errorf("the archive's header is too large: %d bytes (maximum %d)", size, maxRecord)
	}

	data := make([]byte, 8+size)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}

	var files cells.VolumeFiles
	if err := json.Unmarshal(data[8:], &files); err != nil {
		return fmt.Errorf("read the volume's list of copied files: %w", err)
	}
	return cells.WriteVolumeFiles(dir, files)
}

func (v *Volumes) unpack(ctx context.Context, dir string, r io.Reader) error {
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer z.Close()

	// What is written to an image only takes room on the disk once it's synced, which must be in time for the check of the reserve.
	var synced int64
	flushing := &meter{
		w: io.Discard,
		progress: func(done int64) {
			if done-synced > diskspace.Measure(v.dir).Room()/2 {
				_ = safefs.SyncFS(dir) // Create syncs again, and reports errors
				synced = done
			}
		},
	}
	return tarball.Extract(v.Disk.Reader(ctx, io.TeeReader(z, flushing), v.dir), dir, tarball.Options{KeepOwners: true, Exact: true})
}
