package app_test

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestPlacementRules(t *testing.T) {
	c := app.Cell{ID: "a", Zone: "z1", Labels: map[string]string{"disk": "ssd", "gpu": ""}}
	for _, tt := range []struct {
		rules   app.PlacementRules
		lacking string
		misses  int
	}{
		{app.PlacementRules{}, "", 0},
		{app.PlacementRules{Require: map[string]string{"disk": "ssd", "gpu": app.AnyLabelValue}}, "", 0},
		{app.PlacementRules{Require: map[string]string{"disk": "hdd"}}, "label disk=hdd", 0},
		{app.PlacementRules{Require: map[string]string{"tpu": app.AnyLabelValue}}, "label tpu=*", 0},
		{app.PlacementRules{Zones: []string{"z1", "z2"}}, "", 0},
		{app.PlacementRules{Zones: []string{"z2", "z3"}}, "zone z2 or z3", 0},
		{app.PlacementRules{Prefer: map[string]string{"disk": "hdd", "gpu": "", "tpu": "1"}}, "", 2},
	} {
		if got, misses := tt.rules.UnmetConstraint(c), tt.rules.UnmetPreferences(c); got != tt.lacking ||
			misses != tt.misses || tt.rules.Matches(c) != (got == "") {
			t.Errorf("%+v: lacking %q, misses %d, want %q, %d", tt.rules, got, misses, tt.lacking, tt.misses)
		}
	}
}

func TestPlacementRulesValidatedAndNormalized(t *testing.T) {
	a := app.App{Name: "web", Spec: app.Spec{Image: "nginx"}}.WithDefaults()
	b := a
	b.PlacementRules = app.PlacementRules{Require: map[string]string{}, Zones: []string{}, Avoid: []string{"db", "cache", "db"}}
	b = b.WithDefaults()
	if b.PlacementRules.Require != nil || b.PlacementRules.Zones != nil || strings.Join(b.PlacementRules.Avoid, " ") != "cache db" {
		t.Errorf("got %+v, want the rules without what is empty or doubled", b.PlacementRules)
	}
	if err := b.Validate(); err != nil {
		t.Error(err)
	}

	for _, r := range []app.PlacementRules{
		{Avoid: []string{"web"}}, {Avoid: []string{"no name"}}, {Zones: []string{""}}, {Require: map[string]string{"": "x"}},
		{Prefer: map[string]string{"x": strings.Repeat("y", 200)}}, {Zones: strings.Split(strings.Repeat("z ", 40), " ")},
	} {
		c := a
		c.PlacementRules = r
		if c.Validate() == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
}
