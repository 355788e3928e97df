package brain

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/internal/atomicfile"
	"lattice/node/config"
)

func TestBindingThatCannotBeSaved(t *testing.T) {
	// A file in place of the directory fails each write, as a full disk does.
	dir := filepath.Join(t.TempDir(), "brain")
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b := &binding{file: filepath.Join(dir, "binding"), current: config.OpenBinding, log: slog.New(slog.DiscardHandler)}

	if err := b.set(config.LocalBinding); err == nil || !strings.Contains(err.Error(), "until Lattice restarts") || !b.get().IsLocal() {
		t.Errorf("closing gives %v, and leaves %+v", err, b.get())
	}
	if _, err := b.openFor("a join token"); err == nil || !b.get().IsLocal() {
		t.Errorf("opening gives %v, and leaves %+v", err, b.get())
	}

	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if err := b.set(config.LocalBinding); err != nil {
		t.Fatal(err)
	}
	var saved config.Binding
	if err := atomicfile.ReadJSON(b.file, &saved); err != nil || saved != config.LocalBinding {
		t.Errorf("the second try has saved %+v: %v", saved, err)
	}
}
