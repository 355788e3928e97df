package cli

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"runtime"
	"strings"

	"lattice/api/server"
	"lattice/app"
)

// A fakeProgram is what the brain hands out to clients of this system.
type fakeProgram struct {
	Text string `json:"text"`
	Sum  string `json:"sum"` // that is told; empty: the right one
}

type closer struct{ *strings.Reader }

func (closer) Close() error { return nil }

func (b *fakeBrain) CLIDownload(goos, goarch string) (server.CLIDownload, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	p := b.program
	if p.Text == "" || goos != runtime.GOOS || goarch != runtime.GOARCH {
		return server.CLIDownload{}, fmt.Errorf("program for %s/%s %w here", goos, goarch, app.ErrNotFound)
	}

	sum := sha256.Sum256([]byte(p.Text))
	return server.CLIDownload{
		File: closer{strings.NewReader(p.Text)}, Size: int64(len(p.Text)), SHA256: cmp.Or(p.Sum, hex.EncodeToString(sum[:])),
	}, nil
}
