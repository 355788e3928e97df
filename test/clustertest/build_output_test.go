package clustertest_test

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestViewersDoNotReadTheLogsOfBuilds(t *testing.T) {
	clustertest.Virtual(t, testViewersDoNotReadTheLogsOfBuilds)
}

func testViewersDoNotReadTheLogsOfBuilds(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("build-server.shop", 1, app.Spec{})
	editor := addUser(t, c, "editor", "shop")
	viewer := addUser(t, c, "viewer", "shop")
	what := app.Build{Image: "cluster/shop/web", Builder: pushImageOf(t, c, editor, "builder.shop")}
	build := must(editor.CreateBuild(t.Context(), app.BuildRequest{Build: what, Project: "shop"}))(t)

	for name, isPublic := range map[string]bool{build.Name: false, "build-server.shop": true} {
		for _, path := range []string{"/apps/" + name + "/logs", "/logs?app=" + name, "/logs?project=shop"} {
			reads := func(who caller) bool { return strings.Contains(who.read(t, c, "/api/v1"+path), `"app":"`+name) }
			c.Wait("the editor reads "+path, func() bool { return reads(editor) })
			if reads(viewer) != isPublic {
				t.Errorf("%s shows the viewer lines of %s: %t", path, name, !isPublic)
			}
		}
	}
}
