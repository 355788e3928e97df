package cloudfoundry

import (
	"reflect"
	"slices"
	"testing"

	"lattice/app"
)

func TestChangeWithoutWhatIsDone(t *testing.T) {
	type env = map[string]*string
	done := appChange{Image: new("one"), Pull: true, Username: "ann", MemoryMB: new(64), Instances: new(1), Env: env{"A": new("1"), "B": nil}}
	for name, c := range map[string]struct {
		edit func(*appChange)
		want appChange
	}{
		"nothing":         {func(*appChange) {}, appChange{}},
		"the same again":  {func(c *appChange) { c.MemoryMB = new(64) }, appChange{}},
		"memory":          {func(c *appChange) { c.MemoryMB = new(32) }, appChange{MemoryMB: new(32)}},
		"a new variable":  {func(c *appChange) { c.Env = mergeEnv(c.Env, env{"C": nil}) }, appChange{Env: env{"C": nil}}},
		"an old variable": {func(c *appChange) { c.Env = mergeEnv(c.Env, env{"A": nil}) }, appChange{Env: env{"A": nil}}},
		"the image":       {func(c *appChange) { c.Image = new("two") }, appChange{Image: new("two"), Pull: true, Username: "ann"}},
	} {
		now := done
		c.edit(&now)
		if got := now.without(done); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCommandsOfVersion010(t *testing.T) {
	for l, prefix := range formerPrefixes() {
		a := app.App{Spec: app.Spec{Command: append(prefix, "run it")}}
		before := a.Command
		(appChange{MemoryMB: new(1)}).applyTo(&a, l)
		if !slices.Equal(a.Command, before) || startCommand(a) != "run it" {
			t.Errorf("%s, with the same droplet: got %q", l, a.Command)
		}

		(appChange{Image: new("new")}).applyTo(&a, l)
		if !slices.Equal(a.Command, l.command("run it")) {
			t.Errorf("%s, with another droplet: got %q", l, a.Command)
		}
	}
}

func TestProcessOfABuildpackNeedsNoSecondLauncher(t *testing.T) {
	if got := launchCNB.command("/cnb/process/worker"); !slices.Equal(got, []string{"/cnb/process/worker"}) {
		t.Errorf("got %q", got)
	}
}
