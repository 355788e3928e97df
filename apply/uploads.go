package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/internal/safefs"
	"lattice/registry/archive"
)

// maxUnasked is how many bytes of files are uploaded without asking.
const maxUnasked = 100_000_000

// Uploads are local files that apps get a copy of. Each file is uploaded shortly before an app needs it.
type Uploads struct {
	Warn func(format string, args ...any) // required; told about files that are skipped, such as sockets

	reader  *safefs.Reader
	packed  map[string]upload // by digest
	dirs    map[string]string // digests of the directories of volumes, which several apps may have, by path
	sources map[string]string // digests of all local files and directories that were packed, by path
}

type upload struct {
	archive.Files
	name string // for messages
}

// Pack replaces the sources of an app's config files and volume directories with the digests of their content. Relative
// paths start at dir.
func (u *Uploads) Pack(a *app.App, dir string) error {
	a.Volumes = slices.Clone(a.Volumes)
	for i := range a.Volumes {
		v := &a.Volumes[i]
		if v.Folder == "" {
			continue
		}
		var err error
		if v.Files, err = u.packDir(*v, dir); err != nil {
			return fail(BadFile, fmt.Errorf("read the files for the volume %s: %w", v.Source, err))
		}
		v.Folder = ""
	}

	a.ConfigFiles = slices.Clone(a.ConfigFiles)
	for i := range a.ConfigFiles {
		f := &a.ConfigFiles[i]
		if f.Digest != "" && f.Source == "" && f.Content == "" { // it was uploaded earlier
			continue
		}

		packed, err := archive.PackText(f.Content)
		if f.Source != "" {
			packed, err = u.read(f.Source, dir, "")
		}
		if err != nil {
			return fail(BadFile, fmt.Errorf("read the config file for %s: %w", f.Path, err))
		}

		u.add(packed, f.Path)
		f.Digest = packed.Digest
		f.Source = ""
		f.Content = ""
	}

	return nil
}

// packDir returns the digest of the files for a volume. A directory that doesn't exist counts as
// empty, as in Compose.
func (u *Uploads) packDir(v app.Volume, dir string) (string, error) {
	path := absPath(v.Folder, dir)
	if digest, ok := u.dirs[path]; ok {
		return digest, nil
	}

	packed, err := archive.PackNothing()
	switch info, statErr := safefs.Inspect(path); {
	case errors.Is(statErr, fs.ErrNotExist):
	case statErr != nil:
		return "", statErr
	case !info.IsDir():
		return "", fmt.Errorf("%s is a file: copy it as a config file", path)
	default:
		without := ""
		if path == absPath(".", dir) {
			without = ".git" // else each 'git status' would make a new revision
		}
		packed, err = u.read(path, dir, without)
	}
	if err != nil {
		return "", err
	}

	u.add(packed, v.Path)
	if u.dirs == nil {
		u.dirs = map[string]string{}
	}
	u.dirs[path] = packed.Digest
	return packed.Digest, nil
}

func absPath(path, dir string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

func (u *Uploads) add(f archive.Files, name string) {
	if u.packed == nil {
		u.packed = map[string]upload{}
	}
	u.packed[f.Digest] = upload{f, name}
}

// read packs a file or directory, leaving out the entry named skip.
func (u *Uploads) read(path, dir, skip string) (archive.Files, error) {
	path = absPath(path, dir)
	if _, err := safefs.Inspect(path); err != nil {
		return archive.Files{}, err
	}
	if u.reader == nil {
		u.reader = &safefs.Reader{}
	}
	if u.sources == nil {
		u.sources = map[string]string{}
	}

	packed, err := archive.PackFiles(u.reader, path, skip, func(name, why string) { u.Warn("skipped %s: %s", name, why) })
	u.sources[path] = packed.Digest
	return packed, err
}

// Upload uploads the files that apps need and the cluster doesn't have. The user is asked before more than 100 MB are
// uploaded.
func (e *Engine) Upload(ctx context.Context, u *Uploads, apps ...app.App) error {
	if u.reader.HasFollowedLinks() { // the registry refuses files that differ from those that were packed
		if err := e.confineByCluster(ctx, u.reader); err != nil {
			return err
		}
	}

	for _, path := range slices.Sorted(maps.Keys(u.sources)) {
		if slices.ContainsFunc(apps, func(a app.App) bool { return slices.Contains(a.FileDigests(), u.sources[path]) }) {
			e.warnOfPlaceholders(u.reader, path, includeAll)
		}
	}

	to := Registry(e.Brain)
	var missing []upload
	var total int64
	for _, a := range apps {
		for _, digest := range a.FileDigests() {
			f, ours := u.packed[digest]
			if !ours || slices.ContainsFunc(missing, func(m upload) bool { return m.Digest == digest }) {
				continue
			}

			there, err := f.IsIn(ctx, to)
			if err != nil {
				return fmt.Errorf("look for the files of %s in the cluster: %w", f.name, err)
			}
			if !there {
				missing = append(missing, f)
				total = total + f.Bytes
			}
		}
	}

	if err := e.confirmUpload(missing, total); err != nil {
		return err
	}

	for _, f := range missing {
		var end func()
		to.Progress, end = e.Progress.Transfer("uploading the files of " + f.name)
		err := f.Push(ctx, to)
		end()
		if err != nil {
			return fmt.Errorf("upload the files of %s; if they are changing, try again: %w", f.name, err)
		}
	}
	return nil
}

func (e *Engine) confirmUpload(missing []upload, total int64) error {
	if total <= maxUnasked || e.Force {
		return nil
	}

	var names []string
	for _, f := range missing {
		names = append(names, fmt.Sprintf("%s (%s)", f.name, human.Size(f.Bytes)))
	}

	what := fmt.Sprintf("%s of files for %s", human.Size(total), strings.Join(names, ", "))
	if e.Ask == nil {
		return &Failure{Kind: BadInput, Err: fmt.Errorf("%s would be uploaded", what), Hint: "allow that with --force"}
	}
	if !e.Ask("Upload " + what + "?") {
		return fail(Failed, errors.New("nothing was changed"))
	}
	return nil
}

// Registry returns the cluster's registry, with the client's credentials.
func Registry(c *client.Client) archive.Remote {
	base, via := c.RegistryEndpoint()
	return archive.Remote{Host: base.Host, Token: c.Token(), Transport: via}
}
