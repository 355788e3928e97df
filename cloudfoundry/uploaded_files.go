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
