package human

import (
	"strings"
	"testing"
)

func TestShortDigests(t *testing.T) {
	const short = "sha256:0123456789ab"
	full := short + strings.Repeat("c", 52)
	for text, want := range map[string]string{
		"":                                     "",
		"nginx:1.27":                           "nginx:1.27",
		"web@" + full:                          "web@" + short,
		"image: " + full + " → " + full:        "image: " + short + " → " + short,
		"sha256:abc and sha256:":               "sha256:abc and sha256:",
		"too long for a digest: " + full + "0": "too long for a digest: " + full + "0",
	} {
		if got := ShortDigests(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
