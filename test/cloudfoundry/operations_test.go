package cloudfoundry_test

import (
	"context"
	"slices"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

func TestChangesWaitForADeploy(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	a := p.push(p.space, "web", "env: {V: one}")
	p.waitEnv("web", "V", "one")

	deploying, endDeploy := context.WithCancel(ctx)
	defer endDeploy()
	check(t, p.ReserveRelease(deploying, app.ReleaseReservation{Project: app.DefaultProject, Key: "key"}, func(error) {}))
	try(p.cf.Applications.Stop(ctx, a.GUID)).or(t)
	try(p.cf.Applications.Start(ctx, a.GUID)).or(t) // without changes, it doesn't wait

	try(p.cf.Applications.SetEnvironmentVariables(ctx, a.GUID, map[string]*string{"V": new("two")})).or(t)
	restarted := make(chan error, 1)
	go func() { restarted <- try(p.cf.Applications.Restart(ctx, a.GUID)).err }()
	p.Wait("the restart waits", func() bool {
		isWaiting := func(o app.Operation) bool { return o.Kind == app.OperationEdit && o.State == app.OperationWaiting }
		return slices.ContainsFunc(try(p.Operations(ctx)).or(t), isWaiting)
	})
	p.newSpace("other") // the wait holds up no other request

	endDeploy()
	check(t, <-restarted)
	p.waitEnv("web", "V", "two")
	if all := try(p.Releases(ctx)).or(t); len(all) != 2 || all[0].Subject != "update web" || all[1].Subject != "create web" {
		t.Errorf("the releases are %+v", all)
	}
}
