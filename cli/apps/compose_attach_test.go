package apps

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestParseDetachKeys(t *testing.T) {
	for text, want := range map[string]string{defaultDetachKeys: "\x10\x11", "ctrl-@,x": "\x00x", "": "", "ctrl-1": "", "ab": ""} {
		if got, err := parseDetachKeys(text); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func FuzzCopyUntil(f *testing.F) {
	f.Add("ls\x10\x10\x11more", "\x10\x11")
	f.Add("unfinished\x10", "\x10\x11")
	f.Fuzz(func(t *testing.T, typed, keys string) {
		if keys == "" {
			return
		}

		want, _, found := strings.Cut(typed, keys)
		for _, r := range []io.Reader{strings.NewReader(typed), iotest.OneByteReader(strings.NewReader(typed))} {
			var got bytes.Buffer
			if detached := copyUntil(&got, r, []byte(keys)); got.String() != want || detached != found {
				t.Errorf("got %q, %v, want %q, %v", &got, detached, want, found)
			}
		}
	})
}
