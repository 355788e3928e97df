package clustertest_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// TestListsOfOneProject checks that the query parameter project reduces a list to that project, and gives access to nothing.
func TestListsOfOneProject(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	v := newVictim(t)
	stranger := addUser(t, v.Cluster, "viewer", "other")
	get := func(who caller, path string) string {
		t.Helper()
		status, body := who.send(t, v.Cluster, http.MethodGet, api.Prefix+path, "")
		if status != http.StatusOK {
			t.Fatalf("GET %s: %d %s", path, status, body)
		}
		return strings.TrimSpace(body)
	}
	length := func(body string) int { return len(decoded[[]json.RawMessage](t, []byte(body))) }

	lists := strings.FieldsSeq(`/apps /secrets /services /project-summaries /alerts /repositories /variables /volumes /kept-data
		/volume-backups /deploys`)
	for path := range lists {
		own, ofFork := get(v.admin, path+"?project=zebra"), get(v.admin, path+"?project=copy-zebra")
		if all := get(v.owner, path); length(own) == 0 || length(own)+length(ofFork) != length(all) {
			t.Errorf("%s: the project has %s\nand its fork %s\nbut both have %s", path, own, ofFork, all)
		}
		if got := get(v.admin, path+"?project=other"); got != "[]" {
			t.Errorf("%s: an empty project has %s", path, got)
		}
		if got := get(stranger, path+"?project=zebra"); got != "[]" {
			t.Errorf("%s: a stranger gets %s", path, got)
		}
	}

	if own, others := get(v.admin, "/forks?parent=zebra"), get(v.admin, "/forks?parent=other"); length(own) != 1 || others != "[]" {
		t.Errorf("the project has the forks %s, and another has %s", own, others)
	}
	if got := decoded[app.Project](t, []byte(get(v.owner, "/projects/zebra"))); len(got.Allowed) != 1 {
		t.Errorf("the project's settings are %+v", got)
	}

	if got := v.admin.read(t, v.Cluster, api.Prefix+"/live?project=zebra"); !strings.Contains(got, `"web.zebra"`) ||
		strings.Contains(got, `"web.copy-zebra"`) {
		t.Errorf("the project's live state is %s", got)
	}
	if got := stranger.read(t, v.Cluster, api.Prefix+"/live?project=zebra"); strings.Contains(got, "zebra") {
		t.Errorf("a stranger watches %s", got)
	}
}

func TestVolumesOfOneProjectKeepTheirUsers(t *testing.T) {
	clustertest.Virtual(t, testVolumesOfOneProjectKeepTheirUsers)
}

func testVolumesOfOneProjectKeepTheirUsers(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web.shop", 1, app.Spec{Volumes: []app.Volume{{Source: "files", Path: "/files", Shared: true}}})
	c.Create("report.lab", 1, app.Spec{Volumes: []app.Volume{{Source: "files.shop", Path: "/files", Shared: true}}})

	_, body := caller{c.Client, c.Ready.Token}.send(t, c, http.MethodGet, api.Prefix+"/volumes?project=shop", "")
	if got := decoded[[]app.VolumeStatus](t, []byte(body)); len(got) != 1 || len(got[0].Apps) != 2 {
		t.Errorf("got %s, want one volume with both apps", body)
	}
}
