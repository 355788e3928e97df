package database

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/printable"
	"lattice/internal/tail"
)

// maxListing is how much of an archive's listing is read, in bytes. That is enough for 2 TB of WAL.
const maxListing = 12 << 20

// RecoveryTemplate is the part of a Template for point-in-time recovery.
type RecoveryTemplate struct {
	Commands string  `json:"commands"` // the name of the script
	Since    float64 `json:"since"`    // the first major version that it works with
	User     string  `json:"user"`     // whom the server runs as, unless the app has a user
}

// CanRecover reports whether a major version of the engine has point-in-time recovery.
func (t *Template) CanRecover(major string) bool {
	version, err := strconv.ParseFloat(major, 64)
	return t.Recovery != nil && err == nil && version >= t.Recovery.Since
}

// A FileReader calls each for files of an archive, and returns its first error. content is only valid during the call.
type FileReader func(ctx context.Context, each func(name string, size int64, content io.Reader) error) error

// ArchiveWAL adds all that was committed before this second to the archive, for a tenure of lower-case letters and digits. If that
// fails, but the archive can be listed, the result has a Problem. With pause, or once the room runs out, it lets the server delete the WAL
// instead.
func (s *Server) ArchiveWAL(ctx context.Context, tenure string, pause bool) (Inventory, error) {
	reserve := reserveOf(s.LimitMB)
	inv, err := s.list(ctx, s.recoveryRequest("archive_wal", tenure, fmt.Sprint(reserve>>10), fmt.Sprint(pause)))
	inv.reserve = reserve
	if err == nil && inv.series == "" {
		err = errors.New("the server didn't say how far its WAL goes")
	}
	return inv, err
}

func (s *Server) list(ctx context.Context, r sessions.Request) (Inventory, error) {
	listing := tail.Buffer{Max: maxListing}
	if err := s.run(ctx, r, nil, &listing); err != nil {
		return Inventory{}, err
	}
	return readListing(listing.String())
}

// readListing is parseInventory for an archive that this version can read as a whole.
func readListing(text string) (Inventory, error) {
	if len(text) > maxListing-maxMessage { // with a part of the files, the others would seem to be useless
		return Inventory{}, errors.New("the archive has too many files")
	}
	for field := range strings.FieldsSeq(text) {
		if err := checkArchiveFormat(field); err != nil {
			return Inventory{}, err
		}
	}
	return parseInventory(text), nil
}

// parseInventory skips the lines that it doesn't know.
func parseInventory(text string) (inv Inventory) {
	const maxProblem, maxBytes = 500, 1 << 44 // sums of sizes must not overflow

	size := func(field string, unit int64) int64 {
		n, _ := strconv.ParseInt(field, 10, 64) // 0 is unknown
		return min(max(0, n), maxBytes/unit) * unit
	}
	for line := range strings.Lines(text) {
		switch fields := strings.Fields(line); {
		case len(fields) == 3 && fields[0] == "file":
			if f, ok := ParseArchiveFile(fields[2]); ok {
				f.Bytes = size(fields[1], 1)
				inv.Files = append(inv.Files, f)
			}
		case len(fields) == 5 && fields[0] == "server":
			inv.series = fields[1]
			inv.Head, _ = strconv.ParseUint(fields[2], 10, 60)
			inv.DatabaseBytes = size(fields[3], 1)
			inv.FreeBytes = size(fields[4], 1<<10)
		case slices.Equal(fields, []string{"paused"}):
			inv.isPaused = true
		case len(fields) > 1 && fields[0] == "problem" && len(inv.Problem) < maxProblem:
			inv.Problem = strings.TrimSpace(fmt.Sprintf("%s %.*s", inv.Problem, maxProblem, printable.Line(strings.Join(fields[1:], " "))))
		}
	}
	return inv
}

// TakeBase adds a base backup of less than maxBytes to the archive. It can be used once ArchiveWAL has run again.
func (s *Server) TakeBase(ctx context.Context, maxBytes int64) error {
	return s.run(ctx, s.recoveryRequest("take_base", fmt.Sprint(maxBytes)), nil, io.Discard)
}

// RemoveFiles deletes files from the archive.
func (s *Server) RemoveFiles(ctx context.Context, files Archive) error {
	if len(files) == 0 {
		return nil
	}
	return s.run(ctx, s.recoveryRequest("remove_files"), listOf(files), io.Discard)
}

func listOf(files Archive) io.Reader {
	return strings.NewReader(strings.Join(files.Names(), "\n") + "\n")
}

// StopArchiving deletes the archive, and lets the server forget the WAL that it has kept for that.
func (s *Server) StopArchiving(ctx context.Context) error {
	return s.run(ctx, s.recoveryRequest("stop_archiving"), nil, io.Discard)
}

// Files returns a reader of some files of the archive. It gives them in their order, and fails if one is missing.
func (s *Server) Files(files Archive) FileReader {
	return func(ctx context.Context, each func(string, int64, io.Reader) error) error {
		if len(files) == 0 {
			return nil
		}

		write := func(ctx context.Context, w io.Writer) error {
			return s.run(ctx, s.recoveryRequest("print_files"), listOf(files), w)
		}
		return stream(ctx, write, func(r io.Reader) error {
			packed := tar.NewReader(r)
			for _, f := range files {
				header, err := packed.Next()
				if err != nil || header.Name != f.Name {
					return errors.Join(fmt.Errorf("%s is missing from the archive", f.Name), err)
				}
				if err := each(f.Name, header.Size, packed); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// Recover fills the empty volume of a container without a server with the data of a moment. It takes the archive from source or, if that
// is nil, from the volume at app.UpgradeDir. After an error, the volume has to be deleted.
func (s *Server) Recover(ctx context.Context, at time.Time, source FileReader, step func(string)) error {
	user := s.App.User
	if user == "" {
		user = s.Template.Recovery.User
	}

	dir := path.Join(app.UpgradeDir, app.ArchiveDir)
	if source != nil {
		step("Copying the base backup and the WAL")
		dir = path.Join(s.Template.DataPath, ".lattice-recovery/files")
	}
	err := stream(ctx, func(ctx context.Context, w io.Writer) error { return pack(ctx, source, w) }, func(files io.Reader) error {
		return s.run(ctx, s.recoveryRequest("begin_recovery", user), files, io.Discard)
	})
	if err != nil {
		return err
	}

	arrived, err := s.list(ctx, s.recoveryRequest("list_archive", dir))
	if err != nil {
		return err
	}
	files := arrived.Files.FilesFor(at)
	if len(files) == 0 {
		return app.Recovery{Windows: arrived.Files.Windows()}.CheckMoment(s.App.Name, at)
	}

	step("Replaying the WAL")
	r := s.recoveryRequest("recover", dir, at.UTC().Format("2006-01-02 15:04:05.000000"))
	r.User = user
	if err := s.run(ctx, r, listOf(files), io.Discard); err != nil {
		return err
	}
	return s.run(ctx, s.recoveryRequest("finish_recovery"), nil, io.Discard)
}

// pack writes the files of source, which may be nil, as a tar stream. That is never empty, which BusyBox would refuse.
func pack(ctx context.Context, source FileReader, w io.Writer) error {
	packed := tar.NewWriter(w)
	if err := packed.WriteHeader(&tar.Header{Name: ".received", Mode: 0o600}); err != nil {
		return err
	}
	if source == nil {
		return packed.Close()
	}

	err := source(ctx, func(name string, size int64, content io.Reader) error {
		if _, ok := ParseArchiveFile(name); !ok {
			return checkArchiveFormat(name)
		}
		if err := packed.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600}); err != nil {
			return err
		}
		_, err := io.Copy(packed, content)
		return err
	})
	if err != nil {
		return err
	}
	return packed.Close()
}

func (s *Server) recoveryRequest(function string, args ...string) sessions.Request {
	r := s.scriptRequest([]string{s.Template.Commands, s.Template.Recovery.Commands}, function, args)
	r.Env = append(r.Env, "LATTICE_VOLUME="+s.Template.DataPath, "LATTICE_ARCHIVE="+path.Join(s.Template.DataPath, app.ArchiveDir))
	r.Env = append(r.Env, fmt.Sprint("LATTICE_ARCHIVE_FORMAT=", archiveFormat))
	return r
}
