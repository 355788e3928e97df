//go:build !linux

package doctor

import (
	"context"
	"runtime"

	"lattice/app"
)

// Host reports that there is nothing to check: brains and cells run on Linux only.
func Host(context.Context, HostConfig) []app.Finding {
	return []app.Finding{unknown("host", "lattice runs containers only on Linux; on %s only the client works", runtime.GOOS)}
}
