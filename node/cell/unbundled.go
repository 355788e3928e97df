//go:build !bundle

package cell

import "io"

// BundledImages returns none: this binary was built without `make build`, so
// that lattice/hello must come from a registry.
func BundledImages() map[string]func() (io.ReadCloser, error) { return nil }
