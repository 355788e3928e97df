package apply

import (
	"errors"
	"strings"
	"testing"

	"lattice/registry/archive"
)

func TestLargeUploadsNeedAYes(t *testing.T) {
	large := []upload{{archive.Files{Bytes: maxUnasked}, "/code"}, {archive.Files{Bytes: 1}, "/data"}}
	var f *Failure
	if err := (&Engine{}).confirmUpload(large, maxUnasked+1); !errors.As(err, &f) || f.Kind != BadInput ||
		!strings.Contains(f.Hint, "--force") || !strings.Contains(err.Error(), "/code") {
		t.Errorf("without a terminal: got %v", err)
	}

	for _, u := range []*Engine{{}, {Force: true}} {
		if err := u.confirmUpload(large[:1], maxUnasked); err != nil {
			t.Error(err)
		}
	}

	if err := (&Engine{Force: true}).confirmUpload(large, maxUnasked+1); err != nil {
		t.Errorf("with --force: %v", err)
	}
}
