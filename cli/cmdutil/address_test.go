package cmdutil

import (
	"strings"
	"testing"
)

func TestPossibleURLs(t *testing.T) {
	for address, want := range map[string]string{
		"example.com":          "https://example.com:7443 https://example.com",
		"https://example.com/": "https://example.com https://example.com:7443",
		"example.com:443":      "https://example.com:443",
		"[fd00::1]":            "https://[fd00::1]:7443 https://[fd00::1]",
		"http://example.com":   "",
	} {
		if got, err := possibleURLs(address); strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q and %v, want %q", address, got, err, want)
		}
	}
}

func TestASavedTargetDecidesThePort(t *testing.T) {
	ts := targetConfig{Targets: map[string]Target{"proxy": {URL: "https://lattice.invalid"}}}
	if got, err := ts.FindBrain(t.Context(), "lattice.invalid"); got != "https://lattice.invalid" {
		t.Errorf("got %q and %v", got, err)
	}
}
