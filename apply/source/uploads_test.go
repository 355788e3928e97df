package source

import (
	"errors"
	"strings"
	"testing"

	"lattice/apply"
	"lattice/registry/archive"
)

func TestLargeUploadsNeedAYes(t *testing.T) {
	large := []upload{{archive.Files{Bytes: maxUnasked}, "/code"}, {archive.Files{Bytes: 1}, "/data"}}
	var f *apply.Failure
	if err := confirmUpload(&apply.Env{}, large, maxUnasked+1); !errors.As(err, &f) || f.Kind != apply.BadInput ||
		!strings.Contains(f.Hint, "--force") || !strings.Contains(err.Error(), "/code") {
		t.Errorf("without a terminal: got %v", err)
	}

	for _, u := range []*apply.Env{{}, {Force: true}} {
		if err := confirmUpload(u, large[:1], maxUnasked); err != nil {
			t.Error(err)
		}
	}

	if err := confirmUpload(&apply.Env{Force: true}, large, maxUnasked+1); err != nil {
		t.Errorf("with --force: %v", err)
	}
}
