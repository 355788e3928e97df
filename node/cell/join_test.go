package cell

import (
	"encoding/hex"
	"path/filepath"
	"strings"
	"testing"

	"lattice/auth"
	"lattice/internal/atomicfile"
	"lattice/node/config"
)

// After `lattice brain recover --rotate-keys`, `lattice install cell` must use the new token.
func TestCellHasNotJoinedAClusterWithAnotherCA(t *testing.T) {
	c := config.Common{DataDir: t.TempDir()}
	own := auth.Hash{1}
	if err := atomicfile.MkdirAll(filepath.Dir(CredentialsPath(c)), 0o700); err != nil {
		t.Fatal(err)
	}

	saved := auth.CredentialsFile{URL: "https://127.0.0.1:1", CAHash: hex.EncodeToString(own[:])}
	if err := atomicfile.WriteJSON(CredentialsPath(c), saved); err != nil {
		t.Fatal(err)
	}

	for ca, want := range map[auth.Hash]bool{own: true, {2}: false} {
		token := auth.Token{CA: ca, Secret: auth.Secret(strings.Repeat("A", 44))}
		if got, err := Joined(t.Context(), c, config.Secret(token.Reveal())); got != want || err != nil {
			t.Errorf("with the token %v: got %v, %v, want %v", token, got, err, want)
		}
	}
}
