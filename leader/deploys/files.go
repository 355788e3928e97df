package deploys

import (
	"archive/tar"
	"context"
	"io"
	"io/fs"
	"maps"
	"slices"
	"time"

	"lattice/app"
)

// Limits of the files of a deploy.
const (
	maxBytes = 1 << 30
	maxFiles = 200_000
)

// StartFiles implements server.Deploys.
func (r *Runner) StartFiles(user string, files app.DeployRequest) (app.Release, error) {
	req, err := RequestFor(user, files)
	if err != nil {
		return app.Release{}, err
	}
	d, _, err := r.start(req)
	return d, err
}

// PlanFiles implements server.Deploys.
func (r *Runner) PlanFiles(ctx context.Context, user string, files app.DeployRequest) (app.DeployPlan, error) {
	req, err := RequestFor(user, files)
	if err != nil {
		return app.DeployPlan{}, err
	}
	return r.Plan(ctx, req)
}

// RequestFor returns the request that deploys files for a user, with app.TriggerAPI.
func RequestFor(user string, r app.DeployRequest) (Request, error) {
	names := slices.Sorted(maps.Keys(r.Files))
	if len(names) == 0 {
		return Request{}, app.Invalid(`there are no files to deploy: send {"files":{"compose.yaml":"…"}}`)
	}
	if i := slices.IndexFunc(names, func(name string) bool { return !fs.ValidPath(name) || name == "." }); i >= 0 {
		return Request{}, app.Invalid("invalid file name %.100q: use a relative path such as compose.yaml", names[i])
	}

	write := func(_ context.Context, w io.Writer) error {
		tw := tar.NewWriter(w)
		for _, name := range names {
			if err := tw.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(r.Files[name]))}); err != nil {
				return err
			}
			if _, err := io.WriteString(tw, r.Files[name]); err != nil {
				return err
			}
		}
		return tw.Close()
	}
	return Request{
		Project:   r.Project,
		Name:      r.Name,
		User:      user,
		Trigger:   app.TriggerAPI,
		Tar:       write,
		Variables: app.VariablesChange{Set: r.Variables},
		Reset:     r.Reset,

		NewProject: r.NewProject,
	}, nil
}

// copyTar copies the files, directories and links of a tar stream, with the modes and times of a new checkout. The
// error is an ErrInvalid if the files are too many or too large.
func copyTar(w io.Writer, r io.Reader) error {
	tr := tar.NewReader(r)
	tw := tar.NewWriter(w)
	now := time.Now()
	var total int64

	for n := 0; ; n++ {
		h, err := tr.Next()
		if err == io.EOF {
			if _, err := io.Copy(io.Discard, r); err != nil { // the padding, and the sender's error
				return err
			}
			return tw.Close()
		}
		if err != nil {
			return err
		}

		total += min(h.Size, maxBytes+1)
		if total > maxBytes || n >= maxFiles {
			return app.Invalid("a deploy can have at most %d files and 1 GiB: put large files into an image or a volume", maxFiles)
		}
		if h.Typeflag != tar.TypeReg && h.Typeflag != tar.TypeDir && h.Typeflag != tar.TypeSymlink {
			continue
		}

		mode := int64(0o644)
		if h.Mode&0o100 != 0 || h.Typeflag == tar.TypeDir {
			mode = 0o755
		}
		err = tw.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, Mode: mode, ModTime: now})
		if err != nil {
			return err
		}
		if _, err := io.Copy(tw, tr); err != nil {
			return err
		}
	}
}
