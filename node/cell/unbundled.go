//go:build !bundle

package cell

import "io"

// BundledImages returns nil: this binary was built without `make build`, so lattice/hello must come from a registry.
func BundledImages() map[string]func() (io.ReadCloser, error) { return nil }
