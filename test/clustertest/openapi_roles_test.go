package clustertest_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"

	"lattice/api"
)

// TestOpenAPIHasTheRoles compares the document with the rights that TestRightsOnEveryPath checks on a running brain.
func TestOpenAPIHasTheRoles(t *testing.T) {
	t.Parallel()
	callers := map[any]string{
		"public": "anyone", "viewer": "admin editor viewer shop-editor shop-viewer", "editor": "admin editor shop-editor",
		"admin": "admin", "admin-or-cell": "admin cell", "cell": "cell", "join": "join",
	}
	doc := must(openapi3.NewLoader().LoadFromData(api.OpenAPI))(t)
	for pattern, who := range allowed() {
		method, path, _ := strings.Cut(pattern, " /api/v1")
		item := doc.Paths.Find(pathParameter.ReplaceAllString(path, "{$0}"))
		if slices.Equal(who, []string{"webhook-secret"}) { // it needs no token
			who = []string{"anyone"}
		}
		if item == nil || item.GetOperation(method) == nil {
			t.Errorf("%s isn't in the document", pattern)
		} else if role := item.GetOperation(method).Extensions["x-role"]; callers[role] != strings.Join(who, " ") {
			t.Errorf("%s: the document has the role %v, but it is for %v", pattern, role, who)
		}
	}
}
