package app

import (
	"errors"
	"strings"
	"testing"
)

func TestRolloutOptionsValidate(t *testing.T) {
	for _, tt := range []struct {
		o    RolloutOptions
		want string // a part of each line; empty: valid
	}{
		{RolloutOptions{}, ""},
		{RolloutOptions{Strategy: Rolling, MaxInFlight: 1}, ""},
		{RolloutOptions{Strategy: Recreate, MaxInFlight: MaxInstances}, ""},
		{RolloutOptions{Strategy: Canary, MaxInFlight: 0}, ""},
		{RolloutOptions{Strategy: "Rolling", MaxInFlight: 0}, `unknown strategy "Rolling"`},
		{RolloutOptions{Strategy: "", MaxInFlight: -1}, "-1 instances at the same time"},
		{RolloutOptions{Strategy: "blue", MaxInFlight: MaxInstances + 1}, "use rolling, recreate or canary|1001 instances"},
	} {
		err := tt.o.Validate()
		if (err == nil) != (tt.want == "") || (err != nil && !errors.Is(err, ErrInvalid)) {
			t.Errorf("%v: got %v, want %q", tt.o, err, tt.want)
			continue
		}

		for part := range strings.SplitSeq(tt.want, "|") {
			if err != nil && !strings.Contains(err.Error(), part) {
				t.Errorf("%v: got %v, want %q in it", tt.o, err, part)
			}
		}
	}
}
