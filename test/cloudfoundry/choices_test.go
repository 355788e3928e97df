package cloudfoundry_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/api"
	"lattice/app"
	"lattice/test/tier"
)

func TestServiceDrainKeepsItsOwner(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	_, space := p.newSpace("shop")
	ann := p.addUser("ann", "editor", "shop")
	try(p.ChangeProject(ctx, "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionHostNetwork}})).or(t)
	path := "/v3/service_instances/" + p.newService(space, "logs", `{}`).GUID
	p.answers(ann, "PATCH "+path, `{"syslog_drain_url":"syslog-udp://192.0.2.1"}`, 200, "192.0.2.1")

	p.push(space, "first", "instances: 0, services: [logs]")
	drains := try(p.LogDrains(ctx)).or(t)
	if len(drains) != 1 || !drains[0].Restricted || drains[0].Owner.Name != "ann" {
		t.Errorf("after an admin has bound ann's service, the drains are %+v", drains)
	}

	check(t, p.RemoveUser(ctx, "ann"))
	p.addUser("ann", "editor", "shop")
	p.push(space, "second", "instances: 0, services: [logs]")
	if drains := try(p.LogDrains(ctx)).or(t); len(drains) > 0 {
		t.Errorf("the drain of a removed user is back: %+v", drains)
	}
}

func TestEditorLeavesNothingForAnAdminToStart(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	ctx := t.Context()
	_, space := p.newSpace("shop")
	ann := p.addUser("ann", "editor", "shop")
	a := try(p.cf.Applications.Create(ctx, resource.NewAppCreate("web", space))).or(t)

	const docker = `{"type":"docker","data":{"image":%q},"relationships":{"app":{"data":{"guid":%q}}}}`
	p.answers(ann, "POST /v3/packages", fmt.Sprintf(docker, "cluster/shop/web", a.GUID), 201, "")
	p.answers(ann, "POST /v3/packages", fmt.Sprintf(docker, "cluster/bank/web", a.GUID), 403, "can't use the image")
	p.answers(ann, "PATCH /v3/apps/"+a.GUID, `{"lifecycle":{"data":{"stack":"docker://cluster/bank/web"}}}`, 403, "can't use the image")

	status, answer, _ := p.applyManifestAs(ann, space, "applications: [{name: web, stack: cluster/bank/web}]")
	if !strings.Contains(answer, "can't use the image") {
		t.Errorf("a manifest with another project's image as its stack: got %d %s", status, answer)
	}
}

func TestRestageHasTheRightsOfTheUploader(t *testing.T) {
	tier.Integration(t)
	p := newStagingPlatform(t)
	ctx := t.Context()
	_, space := p.newSpace("shop")
	ann := login(t, p.Cluster, "ann", p.addUser("ann", "editor", "shop"))
	a := try(p.cf.Applications.Create(ctx, resource.NewAppCreate("web", space))).or(t)
	source := try(p.cf.Packages.Create(ctx, resource.NewPackageCreate(a.GUID))).or(t).GUID
	try(ann.Packages.Upload(ctx, source, bytes.NewReader(zipWith(t, "Dockerfile")))).or(t)

	try(p.cf.Builds.Create(ctx, resource.NewBuildCreate(source))).or(t)
	build := try(p.Tasks(ctx)).or(t)[0]
	if !build.Restricted || !slices.Equal(build.Build.Projects, []string{"shop"}) {
		t.Errorf("an admin builds ann's Dockerfile with restricted=%v, and the projects %v", build.Restricted, build.Build.Projects)
	}
}
