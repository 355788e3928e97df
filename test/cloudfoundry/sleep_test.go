package cloudfoundry_test

import (
	"testing"
	"time"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/app"
	"lattice/test/tier"
)

func TestPushKeepsSleepSettings(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	p.push(p.space, "web", "env: {V: one}")
	a := try(p.App(ctx, "web")).or(t).App
	a.SleepAfter = app.Duration(time.Hour)
	a.SleepMode = app.SleepStop
	try(p.UpdateApp(ctx, a, app.RolloutOptions{}, false)).or(t)

	guid := p.push(p.space, "web", "env: {V: two}").GUID
	try(p.cf.Processes.Scale(ctx, guid, resource.NewProcessScale().WithInstances(2).WithMemoryInMB(48))).or(t)
	try(p.cf.Applications.Restart(ctx, guid)).or(t)
	p.waitEnv("web", "V", "two")
	if now := try(p.App(ctx, "web")).or(t).App; now.SleepAfter != a.SleepAfter || now.SleepMode != a.SleepMode {
		t.Errorf("the app sleeps after %s in the mode %q, want %s and %q", now.SleepAfter, now.SleepMode, a.SleepAfter, a.SleepMode)
	}
}
