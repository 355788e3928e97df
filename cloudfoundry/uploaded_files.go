package cloudfoundry

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"lattice/internal/safefs"
)

// Packages and droplets arrive as files in Config.Dir. The brain never unpacks them: their
// content is streamed to a build's container.

// Sources stores the ZIP files of packages by GUID, so that every brain can build any package.
type Sources interface {
	SaveSource(ctx context.Context, name, file string) error
	OpenSource(ctx context.Context, name string) (*os.File, error) // fs.ErrNotExist if the file is missing
	CopySource(ctx context.Context, from, to string) error
	DeleteSource(ctx context.Context, name string) error // a missing file is not an error
	SourceSize(name string) int64
}

// sourceFile returns the name of a package's ZIP file until it is in Config.Sources.
func sourceFile(guid string) string { return guid + ".zip" }

// saveSource moves the ZIP file of a package to Config.Sources.
func (s *Server) saveSource(ctx context.Context, guid string) error {
	if err := s.cfg.Sources.SaveSource(ctx, guid, filepath.Join(s.cfg.Dir, sourceFile(guid))); err != nil {
		return err
	}
	return s.removeUpload(sourceFile(guid))
}

// ImportSources moves the ZIP files that earlier versions kept in Config.Dir to Config.Sources.
func (s *Server) ImportSources(ctx context.Context) (errs error) {
	for _, p := range s.packages.where(func(p packageRecord) bool { return p.Type == "bits" && p.State == "READY" }) {
		if err := s.importSource(ctx, p.GUID); !errors.Is(err, fs.ErrNotExist) {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

func (s *Server) importSource(ctx context.Context, guid string) error {
	f, err := s.openUpload(sourceFile(guid))
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), s.saveSource(ctx, guid))
}

func (s *Server) openUpload(name string) (f *os.File, err error) {
	err = safefs.In(s.cfg.Dir, func(dir *safefs.Dir) error {
		f, err = dir.Open(name)
		return err
	})
	return f, err
}

func (s *Server) removeUpload(name string) error {
	return safefs.In(s.cfg.Dir, func(dir *safefs.Dir) error { return dir.Remove(name) })
}

// packageBytes returns the size of the files of a project's packages.
func (s *Server) packageBytes(project string) (sum int64) {
	for _, p := range s.packages.where(func(p packageRecord) bool { return s.packages.chargeOf(p.GUID).owner == project }) {
		sum += s.cfg.Sources.SourceSize(p.GUID)
	}
	return sum
}
