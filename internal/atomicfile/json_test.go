package atomicfile_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/internal/atomicfile"
)

func TestJSON(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.json")
	got := []int{7}
	if err := atomicfile.ReadJSON(path, &got); err != nil || !slices.Equal(got, []int{7}) {
		t.Errorf("a missing file: got %v, %v", got, err)
	}
	if err := errors.Join(atomicfile.WriteJSON(path, []int{1, 2}), atomicfile.ReadJSON(path, &got)); err != nil ||
		!slices.Equal(got, []int{1, 2}) {
		t.Errorf("got %v, %v", got, err)
	}

	err := errors.Join(atomicfile.WriteFile(path, []byte("[123.456]")), atomicfile.ReadJSON(path, &got))
	if !errors.Is(err, atomicfile.ErrDamaged) || strings.Contains(err.Error(), "123.456") {
		t.Errorf("a damaged file: got %v", err)
	}
	if err := atomicfile.ReadJSON(filepath.Dir(path), &got); err == nil || errors.Is(err, atomicfile.ErrDamaged) {
		t.Errorf("a file that can't be read: got %v", err)
	}
}
