package fork

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
)

func TestCheckHosts(t *testing.T) {
	for routes, isRefused := range map[string]bool{
		"a.b.org | a-b.org":           true,
		"*.b.org | any.b.org":         true,
		"a.b.org a-b.org:81":          true,
		" | web":                      true,
		"a.b.org a-b.org:80":          false,
		"a.b.org/x | a-b.org/y":       false,
		"a.org | a.org":               false,
		"a.org | b.org":               false,
		" | web-shop.lab.org":         false,
		"web-staging | web-shop":      false,
		"x-shop.a.org | x-shop.b.org": true,
	} {
		var apps []app.App
		for i, texts := range strings.Split(routes, "|") {
			a := app.App{Name: []string{"web.shop", "api.shop"}[i], Spec: app.Spec{Ports: []int{80, 81}}}
			for text := range strings.FieldsSeq(texts) {
				r, err := app.ParseRoute(text)
				if err != nil {
					t.Fatal(err)
				}
				a.Routes = append(a.Routes, r)
			}
			apps = append(apps, a)
		}

		if err := CheckHosts(stagingOfShop(), apps); errors.Is(err, app.ErrConflict) != isRefused {
			t.Errorf("%q: got %v", routes, err)
		}
	}
}
