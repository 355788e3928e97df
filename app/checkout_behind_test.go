package app

import "testing"

func TestIsBehind(t *testing.T) {
	deployed := Checkout{Commit: "b", CommitTime: 20}
	for _, tt := range []struct {
		name     string
		checkout Checkout
		lineage  Lineage
		want     bool
	}{
		{"no repository", Checkout{}, LineageLacks, false},
		{"the same commit", deployed, LineageUnknown, false},
		{"ahead, with a wrong clock", Checkout{Commit: "c", CommitTime: 10}, LineageIncludes, false},
		{"another branch", Checkout{Commit: "c", CommitTime: 30}, LineageLacks, true},
		{"a shallow clone of a newer commit", Checkout{Commit: "c", CommitTime: 30}, LineageUnknown, false},
		{"a shallow clone of the same second", Checkout{Commit: "c", CommitTime: 20}, LineageUnknown, false},
		{"a shallow clone of an older commit", Checkout{Commit: "a", CommitTime: 10}, LineageUnknown, true},
		{"a client that sends no time", Checkout{Commit: "a"}, LineageUnknown, false},
	} {
		if got := tt.checkout.IsBehind(deployed, tt.lineage); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
		if tt.checkout.IsBehind(Checkout{}, tt.lineage) {
			t.Errorf("%s is behind a release without a commit", tt.name)
		}
	}
}

func TestDeployedCode(t *testing.T) {
	pushed := Release{Project: "shop", Name: "shop", Trigger: TriggerPush, State: ReleaseSucceeded, Commit: "b"}
	for name, tt := range map[string]struct {
		change func(*Release)
		want   string
	}{
		"a push":                          {func(*Release) {}, "c"},
		"an upload":                       {func(d *Release) { d.Commit, d.Checkout.Commit = "", "d" }, "d"},
		"a failure":                       {func(d *Release) { d.State = ReleaseFailed }, "b"},
		"another set":                     {func(d *Release) { d.Name = "api" }, "b"},
		"another project":                 {func(d *Release) { d.Project = "blog" }, "b"},
		"a change by hand":                {func(d *Release) { d.ByHand = true }, "b"},
		"an edit in the dashboard":        {func(d *Release) { d.Trigger, d.Commit = TriggerAPI, "" }, "b"},
		"a rollback":                      {func(d *Release) { d.Trigger, d.Commit = TriggerRollback, "a" }, "a"},
		"a rollback to a plain directory": {func(d *Release) { d.Trigger, d.Commit = TriggerRollback, "" }, ""},
	} {
		later := pushed
		later.Commit = "c"
		tt.change(&later)
		if got := DeployedCode([]Release{later, pushed}, "shop", "shop").CodeCommit().Commit; got != tt.want {
			t.Errorf("after %s: got the commit %q, want %q", name, got, tt.want)
		}
	}
}
