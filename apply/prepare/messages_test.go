package prepare

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestDescribeOrigin(t *testing.T) {
	for appliedFrom, want := range map[string]string{
		"push:/repository/shop":    "an upload or a git push",
		"git:/repository/shop/sub": "its repository",
		"api:/repository/shop":     "the dashboard or the API",
		"git:/home/ann/shop":       "another directory, git:/home/ann/shop",
		"laptop:/repository/shop":  "another directory, laptop:/repository/shop",
	} {
		if got := describeOrigin(appliedFrom); got != want {
			t.Errorf("%s: got %q, want %q", appliedFrom, got, want)
		}
	}
}

func TestDescribeExpiry(t *testing.T) {
	for want, f := range map[string]app.Fork{
		"doesn't expire":     {Purpose: app.ForkManual},
		"delete its branch":  {Purpose: app.ForkPreview},
		"with its data in":   {Purpose: app.ForkPreview, ExpiresAt: time.Now().Add(time.Hour), FixedExpiry: true},
		"7 days without use": {Purpose: app.ForkPreview, ExpiresAt: time.Now().Add(time.Hour)},
	} {
		if got := describeExpiry(f); !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
