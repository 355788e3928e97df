package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"syscall"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
	"lattice/internal/sandbox"
)

// What a snapshot of restic contains.
const (
	dataPath  = "/data"         // the volume's files
	notesPath = "/lattice.json" // the volume's notes, if any
)

// notes are Lattice's metadata about a volume. A restore with restic alone doesn't need the notes.
type notes struct {
	Files  cells.VolumeFiles `json:"files,omitzero"`
	Sparse []sparseFile      `json:"sparse,omitempty"` // restored by us, because restic before 0.15 would fill their holes
}

// A sparseFile describes a file with large holes. Names are bytes, because they needn't be valid UTF-8.
type sparseFile struct {
	Paths      [][]byte    `json:"paths"` // the file's hard links, below dataPath
	Size       int64       `json:"size"`
	UID        uint32      `json:"uid"`
	GID        uint32      `json:"gid"`
	Mode       uint32      `json:"mode"`  // as in chmod(2)
	MTime      int64       `json:"mtime"` // Unix time in nanoseconds
	Attributes [][2][]byte `json:"attributes,omitempty"`

	holes int64 // bytes
}

// Each sparse file takes a run of restic, and an argument of another. The files with the largest holes are chosen.
const (
	minHoles       = 8 << 20 // bytes
	maxSparsePaths = 200
	maxAttributes  = 8 << 10 // bytes for each
)

// maxPath is the length in bytes of the longest path in a volume that restic can open, including during a restore.
const maxPath = syscall.PathMax - len(targetPath+dataPath+"/\x00")

// save runs restic for each source.
func (c *capture) save(ctx context.Context) error {
	all := make([]notes, len(c.sources))
	var progress sessions.BackupReport
	sizes := make([]int64, len(c.sources))
	for i, s := range c.sources {
		var err error
		all[i].Files = s.files
		if all[i].Sparse, s.bytes, sizes[i], err = s.survey(ctx); err != nil {
			return fmt.Errorf("read %s: %w", s, err)
		}
		progress.Total += sizes[i]
	}

	// Each btrfs snapshot is another device, which would change all directories.
	var env []string
	if slices.ContainsFunc(c.sources, isImage) && c.offers(ctx, "device-id-for-hardlinks", "features") {
		env = []string{"RESTIC_FEATURES=device-id-for-hardlinks"}
	}

	return c.withCache(ctx, func(cache string) error {
		for i, s := range c.sources {
			before := progress.Done
			u := upload{
				job: c.job,
				done: func(n int64) {
					progress.Done = before + min(n, sizes[i])
					_ = c.link.Report(progress) // restic fails, too
				},
			}

			u.box = view{cache: cache, env: env, mounts: []sandbox.Mount{{From: s.dir, To: dataPath}}}
			if err := c.saveSource(ctx, s, all[i], u); err != nil {
				return fmt.Errorf("back up %s: %w", s, err)
			}
			u.done(sizes[i])
		}

		return nil
	})
}

func (c *capture) saveSource(ctx context.Context, s *source, n notes, u upload) error {
	u.args = append(s.excludes(), "--tag="+sessions.BackupBytesTag+strconv.FormatInt(s.bytes, 10))
	for _, tag := range s.Tags {
		u.args = append(u.args, "--tag="+tag)
	}

	if n.Files.Digest != "" || len(n.Sparse) > 0 {
		data, err := json.Marshal(n)
		name := "notes-" + app.NewGUID()
		if err != nil {
			return err
		}
		if err := c.dir.WriteFile(name, bytes.NewReader(data)); err != nil {
			return err
		}
		u.args = append(u.args, notesPath)
		u.box.mounts = append(u.box.mounts, sandbox.Mount{From: c.dir.Path(name), To: notesPath})
	}

	save := u.saveStopped
	if s.image {
		save = u.saveSnapshot
	} else if s.mirror != nil {
		save = u.saveMirror
	}

	fail := func(err error) error {
		if ctx.Err() == nil { // the previous backup may be what is wrong
			c.storeIndex(s, index{})
		}
		return err
	}

	d, next, err := save(ctx, s)
	if err != nil {
		return fail(err)
	}
	if err := c.publish(ctx, d); err != nil {
		return fail(err)
	}
	c.storeIndex(s, next)
	return nil
}

// offers reports whether a command of restic prints a word.
func (j *job) offers(ctx context.Context, word string, args ...string) bool {
	out, err := j.repo.Output(ctx, args...)
	return err == nil && bytes.Contains(out, []byte(word))
}

// survey returns the sparse files of a captured source, the room that a restore takes, and the sum of the files' sizes, in bytes.
// It also sets s.hasPlaceholders.
func (s *source) survey(ctx context.Context) (sparse []sparseFile, room, size int64, err error) {
	const maxCandidates = 50 * maxSparsePaths
	byInode := map[uint64]*sparseFile{}
	candidates := 0
	visit := func(e safefs.Entry) error {
		if s.leavesOut(e.Path) {
			return skip(e)
		}
		if len(e.Path) > maxPath {
			return fmt.Errorf("restic can't handle paths of more than %d bytes, such as %.100q…: rename or delete it", maxPath, e.Path)
		}

		st := e.Sys().(*syscall.Stat_t)
		if !e.Mode().IsRegular() {
			room += st.Blocks * 512
			return context.Cause(ctx)
		}

		if blocks, ok := s.mirror.Placeholder(e); ok {
			st.Blocks = blocks
			s.hasPlaceholders = true
		}

		room = room + max(st.Size, st.Blocks*512)/max(1, int64(st.Nlink))
		size = size + st.Size
		f := byInode[st.Ino]
		holes := st.Size - st.Blocks*512
		if f == nil && holes >= minHoles && candidates < maxCandidates && st.Nlink <= maxSparsePaths {
			attributes, n, err := attributesOf(e)
			if err != nil || n > maxAttributes {
				return cmp.Or(err, context.Cause(ctx))
			}
			candidates += int(st.Nlink)
			f = &sparseFile{nil, st.Size, st.Uid, st.Gid, st.Mode & 0o7777, st.Mtim.Nano(), attributes, holes}
			byInode[st.Ino] = f
		}
		if f != nil {
			f.Paths = append(f.Paths, []byte(e.Path))
		}
		return context.Cause(ctx)
	}

	err = safefs.In(s.dir, func(d *safefs.Dir) error { return d.Walk(visit) })
	paths := 0
	for _, f := range slices.SortedFunc(maps.Values(byInode), func(a, b *sparseFile) int { return cmp.Compare(b.holes, a.holes) }) {
		paths += len(f.Paths)
		if paths > maxSparsePaths {
			break
		}
		sparse = append(sparse, *f)
		room = room - f.holes
	}
	return sparse, max(room, 0), size, err
}

// attributesOf returns the extended attributes of a file, and roughly how many bytes they take.
func attributesOf(e safefs.Entry) (all [][2][]byte, size int, err error) {
	f, err := e.Dir.Open(e.Name())
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()

	attributes, err := mirror.Attributes(f)
	for name, value := range attributes {
		all = append(all, [2][]byte{[]byte(name), []byte(value)})
		size = size + len(name) + len(value) + 48
	}
	return all, size, err
}
