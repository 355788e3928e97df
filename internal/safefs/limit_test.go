package safefs_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"lattice/internal/safefs"
)

func TestReadAllStopsAtItsLimit(t *testing.T) {
	for _, tt := range []struct {
		size, limit int
		refusal     string
	}{
		{0, 0, ""},
		{10, 10, ""},
		{11, 10, "read notes: file is too large: the limit is 10 bytes"},
		{1 << 20, 1 << 20, ""},
		{3 << 20, 1 << 20, "read notes: file is too large: the limit is 1 MiB"},
	} {
		r := strings.NewReader(strings.Repeat("x", tt.size))
		data, err := safefs.ReadAll("notes", r, int64(tt.limit))
		if tt.refusal == "" {
			if err != nil || len(data) != tt.size {
				t.Errorf("%d bytes within %d: got %d bytes and %v", tt.size, tt.limit, len(data), err)
			}
			continue
		}

		if !errors.Is(err, safefs.ErrTooLarge) || err.Error() != tt.refusal || data != nil {
			t.Errorf("%d bytes within %d: got %d bytes and %v", tt.size, tt.limit, len(data), err)
		}
		if read := tt.size - r.Len(); read > tt.limit+1 {
			t.Errorf("%d bytes were read with a limit of %d", read, tt.limit)
		}
	}
}

func TestReadAllReturnsNoPartOfABrokenFile(t *testing.T) {
	r := io.MultiReader(strings.NewReader("half"), iotest.ErrReader(io.ErrUnexpectedEOF))
	data, err := safefs.ReadAll("notes", r, 100)
	if data != nil || !errors.Is(err, io.ErrUnexpectedEOF) || !strings.HasPrefix(err.Error(), "read notes: ") {
		t.Errorf("got %q and %v", data, err)
	}
}
