// Package smallfile reads the keys, certificates and credentials that an admin names by their paths.
package smallfile

import "lattice/internal/safefs"

// MaxBytes is the limit for such a file.
const MaxBytes = 1 << 20

// Read returns the content of a file or pipe, or safefs.ErrTooLarge. It follows all links, so the caller must trust the path.
func Read(path string) ([]byte, error) {
	var followsLinks *safefs.Reader
	return followsLinks.ReadFile(path, MaxBytes)
}
