package registry_test

import (
	"context"
	"testing"

	"lattice/app"
)

// asAdmin returns the test's context with all rights.
func asAdmin(t testing.TB) context.Context {
	return app.WithPrincipal(t.Context(), app.System())
}
