package cmdutil

import (
	"io"
	"strings"
	"testing"
)

func TestConfirm(t *testing.T) {
	for answer, want := range map[string]bool{
		"y\n": true, " YES \n": true, "yes": true, "\n": false, "": false, "no\n": false, "yeah\n": false,
	} {
		st := NewStreams("ltc", strings.NewReader(answer), io.Discard, io.Discard)
		if got := st.Confirm("Stop?"); got != want {
			t.Errorf("%q: got %v, want %v", answer, got, want)
		}
	}
}
