package app_test

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestReleaseTitle(t *testing.T) {
	hash := strings.Repeat("1a", 20)
	upload := app.Release{Subject: "uploaded", Checkout: app.Checkout{Commit: hash, Subject: "Add a cart", Modified: true}}
	push := app.Release{Commit: hash, Subject: "Add a cart"}
	for want, d := range map[string]app.Release{
		"":                   {},
		"uploaded":           {Subject: "uploaded"},
		"1a1a1a1 Add a cart": push,
		"1a1a1a1 change KEY": {Subject: "change KEY", Checkout: push.CodeCommit()},

		"1a1a1a1 Add a cart (with uncommitted changes)": upload,
		"1a1a1a1 change KEY (with uncommitted changes)": {Subject: "change KEY", Checkout: upload.CodeCommit()},
	} {
		if got := d.Title(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
