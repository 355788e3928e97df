package app_test

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestNormalizePlatform(t *testing.T) {
	for want, spellings := range map[string][]string{
		"":               {""},
		"linux/amd64":    {"linux/amd64", "amd64", "Linux/x86_64", "linux/amd64/v1", "linux/amd64/"},
		"linux/arm64":    {"linux/arm64", "linux/arm64/v8", "linux/aarch64", "arm64"},
		"linux/amd64/v2": {"linux/amd64/v2"},
		"linux/arm/v7":   {"linux/arm/v7"},
		"linux/386":      {"linux/i386"},
		"windows/amd64":  {"windows/amd64"},
	} {
		for _, s := range spellings {
			if got := app.NormalizePlatform(s); got != want {
				t.Errorf("%q: got %q, want %q", s, got, want)
			}
		}
	}
}

func FuzzNormalizePlatform(f *testing.F) {
	for _, s := range []string{"", "/", "arm64", "linux/arm64/v8", "a/b/c/d"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if once := app.NormalizePlatform(s); app.IsPlatform(once) && app.NormalizePlatform(once) != once {
			t.Errorf("%q becomes %q, and then %q", s, once, app.NormalizePlatform(once))
		}
	})
}

func TestRunsOn(t *testing.T) {
	const amd, arm = "linux/amd64", "linux/arm64"
	for _, tt := range []struct {
		image, rule, cell string
		want              bool
	}{
		{"", "", arm, true},
		{amd, "", amd, true},
		{amd, "", arm, false},
		{amd + " " + arm, "", arm, true},
		{amd + " " + arm, amd, arm, false},
		{"", amd, arm, false},
		{amd, arm, arm, false},
		{arm, arm, "", true}, // a cell of an unknown platform
		{"linux/386", "", amd, true},
		{"linux/arm/v7", "", arm, false},
		{"linux/amd64/v2", "", amd, false},
		{"windows/amd64", "", amd, false},
	} {
		a := app.App{Spec: app.Spec{ImagePlatforms: strings.Fields(tt.image), PlacementRules: app.PlacementRules{Platform: tt.rule}}}
		c := app.Cell{State: app.CellAlive, Platform: tt.cell}
		if unmet, err := a.UnmetConstraint(c), a.CheckPlatform([]app.Cell{c}); (unmet == "") != tt.want || (err == nil) != tt.want {
			t.Errorf("%+v: got the constraint %q and the error %v", tt, unmet, err)
		}
	}
}

func TestInvalidPlatform(t *testing.T) {
	a := app.App{Name: "web", Spec: app.Spec{Image: "x", PlacementRules: app.PlacementRules{Platform: "linux/amd64,linux/arm64"}}}
	if err := a.WithDefaults().Validate(); err == nil || !strings.Contains(err.Error(), "invalid platform") {
		t.Errorf("got %v", err)
	}
}
