package app

import "testing"

func TestOnlyBackAnApp(t *testing.T) {
	for _, tt := range []struct {
		images []string
		want   bool
	}{
		{nil, false},
		{[]string{"postgres:18"}, true},
		{[]string{"registry.example.com:5000/mirror/mysql:9", "adminer:5"}, true},
		{[]string{"adminer:5"}, false},
		{[]string{"postgres:18", "example/postgres-admin"}, false},
	} {
		var services []App
		for _, image := range tt.images {
			services = append(services, App{Spec: Spec{Image: image}})
		}
		if got := OnlyBackAnApp(services); got != tt.want {
			t.Errorf("%v: got %t, want %t", tt.images, got, tt.want)
		}
	}
}
