package cell

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells/backup"
	"lattice/cells/grants"
	"lattice/internal/atomicfile"
	"lattice/internal/restic"
	"lattice/internal/safefs"
	"lattice/node/config"
)

// A PathRestorer brings the files of Compose projects to the machine of a cell that isn't running. All exported fields
// are required, except Sources.
type PathRestorer struct {
	Config         config.Common
	Sources        map[string][]app.SourceFile // the Compose files and the files that they refer to, by project
	WithRepository func(ctx context.Context, project string, use func(restic.Repository) error) error
	Info           func(format string, args ...any) // prints progress

	issuer *grants.Issuer
	placed []string // the paths that have been written
}

// Restore returns app.Relocation.Mounts, and a sentence for each path that needs the user's attention.
func (pr PathRestorer) Restore(ctx context.Context, plan []app.PathRestore) (mounts map[string][]app.Volume, problems []string, err error) {
	if err := atomicfile.MkdirAll(dir(pr.Config, ""), 0o700); err != nil {
		return nil, nil, err
	}
	if pr.issuer, err = openIssuer(pr.Config, slog.Default()); err != nil {
		return nil, nil, err
	}

	mounts = map[string][]app.Volume{}
	for _, r := range plan {
		mounts[r.Name()], err = pr.restore(ctx, r)
		if ctx.Err() != nil {
			return nil, nil, context.Cause(ctx)
		}
		if err != nil {
			problems = append(problems, fmt.Sprintf("The services that mount %s wait, because %v. Put the right files there, "+
				"and run 'ltc compose up -d' in %s.", r.Name(), err, r.Mount.Grant.Dir))
		}
	}

	for _, project := range slices.Sorted(maps.Keys(pr.Sources)) { // last, or the files would occupy a directory
		for _, file := range pr.Sources[project] {
			if err := pr.restoreSource(project, file, plan); err != nil {
				problems = append(problems, fmt.Sprintf("%s wasn't restored: %v.", file.Path, err))
			}
		}
	}
	return mounts, slices.Compact(problems), nil
}

// restoreSource puts a file back into its project's directory. Only a mount shows that the directory was on a cell's machine, and
// whose it was. So without one, the file goes to a directory that only root can enter.
func (pr *PathRestorer) restoreSource(project string, file app.SourceFile, plan []app.PathRestore) error {
	for _, r := range plan {
		if r.Project == project && r.Problem == "" && app.IsWithin(file.Path, r.Mount.Grant.Dir) {
			return pr.issuer.RestoreFile(r.Mount.Grant, file)
		}
	}

	to, err := safefs.Make(dir(pr.Config, "restored-files"), 0o700)
	if err != nil {
		return err
	}
	defer to.Close()

	name := path.Join(project, path.Clean("/"+file.Path))
	if err := to.MkdirAll(path.Dir(name), 0o700); err != nil {
		return err
	}
	if err := to.WriteFile(name, strings.NewReader(file.Content)); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	pr.Info("%s of the project %s is in %s.", path.Base(name), project, to.Path(path.Dir(name)))
	return nil
}

func (pr *PathRestorer) restore(ctx context.Context, r app.PathRestore) ([]app.Volume, error) {
	if r.Problem != "" {
		return nil, errors.New(r.Problem)
	}

	source := r.Mount.Source
	pr.Info("Restoring %s of the project %s.", source, r.Project)
	isOurs := slices.ContainsFunc(pr.placed, func(outer string) bool { return app.IsWithin(source, outer) })
	outcome, err := pr.issuer.Restore(r, isOurs, func(to *safefs.Dir) error {
		return pr.WithRepository(ctx, r.Project, func(repo restic.Repository) error {
			return backup.Unpack(ctx, repo, r.Backup, dir(pr.Config, "unpacking"), to)
		})
	})

	switch {
	case err != nil:
		return nil, fmt.Errorf("the backup %s can't be restored: %w", r.Backup.Name, err)
	case outcome == grants.Restored:
		pr.placed = append(pr.placed, source)
	case outcome == grants.Occupied && !r.Mount.ReadOnly: // it may be newer data, or an empty checkout
		return nil, fmt.Errorf("it already exists; its backup is in %s", grants.AsidePath(r))
	case outcome == grants.Occupied:
		pr.Info("%s already exists, and is mounted as it is. Its backup is in %s.", source, grants.AsidePath(r))
	}
	return pr.issuer.Renew(r.MountedPath)
}

func openIssuer(cfg config.Common, log *slog.Logger) (*grants.Issuer, error) {
	key, err := openKey(dir(cfg, "grants.key"), log)
	return &grants.Issuer{Key: key, Own: []string{cfg.DataDir, cfg.StateDir}}, err
}

// HasData reports whether a cell on this machine has volumes.
func HasData(cfg config.Common) bool {
	entries, _ := os.ReadDir(dir(cfg, "volumes"))
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.IsDir() && !strings.HasPrefix(e.Name(), ".") })
}
