package cloudfoundry

import (
	"os"

	"lattice/internal/safefs"
)

// Packages and droplets are kept as files in Config.Dir. The brain never unpacks them: their
// content is streamed to a build's container.

// sourceFile returns the name of a package's source, a ZIP file.
func sourceFile(guid string) string { return guid + ".zip" }

func (s *Server) openUpload(name string) (f *os.File, err error) {
	err = safefs.In(s.cfg.Dir, func(dir *safefs.Dir) error {
		f, err = dir.Open(name)
		return err
	})
	return f, err
}

func (s *Server) linkUpload(old, name string) error {
	return safefs.In(s.cfg.Dir, func(dir *safefs.Dir) error { return dir.Link(old, name) })
}

func (s *Server) removeUpload(name string) error {
	return safefs.In(s.cfg.Dir, func(dir *safefs.Dir) error { return dir.Remove(name) })
}

// packageBytes returns the size of the files of a project's packages.
func (s *Server) packageBytes(project string) (sum int64) {
	packages := s.packages.where(func(p packageRecord) bool { return s.packages.chargeOf(p.GUID).owner == project })
	_ = safefs.In(s.cfg.Dir, func(dir *safefs.Dir) error { // it doesn't exist before the first upload
		for _, p := range packages {
			if info, err := dir.Stat(sourceFile(p.GUID)); err == nil {
				sum += info.Size()
			}
		}
		return nil
	})
	return sum
}
