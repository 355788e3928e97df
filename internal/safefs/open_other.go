//go:build !linux

package safefs

import "os"

// openRegular checks first and opens then. That is enough where only the client runs: nobody else
// changes its files.
func openRegular(root *os.Root, name string) (*os.File, error) {
	info, err := root.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, ErrNotRegular
	}
	return root.Open(name)
}
