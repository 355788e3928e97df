package merge

import (
	"encoding/json"
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
)

// Any editor can choose the record of an app's source, which the brain and an admin's deploy then merge.
func FuzzDeclared(f *testing.F) {
	f.Add(`{"privileged":true,"cap_add":["ALL"],"devices":["/dev/sda",""],"volumes":[{},{"source":"/","path":"/x"}],"ports":[-1]}`)
	f.Add(`{"routes":[{},{"host":"a","options":{"basic_auth":[""]}}],"tcp_routes":[{},{"external":-1}],"pre_start":[{}],"secrets":[{}]}`)

	f.Fuzz(func(t *testing.T, text string) {
		plain := app.App{Name: "web", Spec: app.Spec{Image: "web", Ports: []int{80}}}.WithDefaults()
		forged := plain
		if json.Unmarshal([]byte(text), &forged.Declared) != nil {
			return
		}

		appdiff.ByHand(forged)
		for _, a := range []app.App{Deploy(Source{App: plain}, forged), Apps(plain, forged, plain), Apps(forged, plain, forged)} {
			if err := (app.Project{}).CheckPermissions(plain, a); err != nil {
				t.Fatal(err)
			}
		}
	})
}
