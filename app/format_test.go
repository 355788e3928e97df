package app

import (
	"errors"
	"testing"
)

func TestOnlyNewerFormatsAreRefused(t *testing.T) {
	for data, isRefused := range map[string]bool{
		``:                             false,
		`{`:                            false,
		`[3]`:                          false,
		`{"key":3}`:                    false,
		`{"format":-1}`:                false,
		`{"format":2}`:                 false,
		`{"format":3}`:                 true,
		`{"key":[{}],"format":400000}`: true,
	} {
		err := CheckFormat("the file", FormatOf([]byte(data)), 2)
		if errors.Is(err, ErrNewerFormat) != isRefused || errors.Is(err, ErrConflict) != isRefused {
			t.Errorf("%s: got %v", data, err)
		}
	}
}
