package registry

import (
	"testing"

	"lattice/app"
)

func TestIsBuiltByDeploy(t *testing.T) {
	for _, tt := range []struct {
		what, repo string
		how        app.BuildInfo
		want       bool
	}{
		{"compose up", "bank-web", app.BuildInfo{Source: "web"}, true},
		{"image build, with a name like a service's", "bank-base", app.BuildInfo{Source: "base", Named: true}, false},
		{"image build of an earlier version", "base", app.BuildInfo{Source: "base"}, false},
		{"another project's prefix", "shop-web", app.BuildInfo{Source: "web"}, false},
		{"a deploy on the brain", "base", app.BuildInfo{Source: app.DeploySource + "1"}, true},
		{"a deploy that claims a user's choice", "base", app.BuildInfo{Source: app.DeploySource + "1", Named: true}, true},
	} {
		tt.how.Task = "build-1.bank"
		if got := isBuiltByDeploy(tt.repo, tt.how); got != tt.want {
			t.Errorf("%s: got %t", tt.what, got)
		}
	}
}
