package app_test

import (
	"testing"

	"lattice/app"
)

func TestMaintenanceClosesNoPorts(t *testing.T) {
	mounts := []app.Volume{{Source: "old", Path: app.UpgradeDir}}
	none := app.Check{Type: app.CheckNone}
	kill := app.ContainerOptions{StopSignal: "SIGKILL"}
	for name, tt := range map[string]struct {
		template string
		spec     app.Spec
		want     app.Maintenance
	}{
		"a server":           {"postgres", app.Spec{}, ""},
		"without checks":     {"postgres", app.Spec{Check: none}, ""},
		"with readiness":     {"postgres", app.Spec{Check: none, Readiness: &app.Check{Type: app.CheckPort}, ContainerOptions: kill}, ""},
		"another app":        {"", app.Spec{Volumes: mounts, Check: none, ContainerOptions: kill}, ""},
		"an upgrade":         {"postgres", app.Spec{Volumes: mounts}, app.Upgrading},
		"a restore in place": {"postgres", app.Spec{Volumes: mounts, Check: none, ContainerOptions: kill}, app.Restoring},
		"a second database":  {"postgres", app.Spec{Check: none, Readiness: &none, ContainerOptions: kill}, app.Restoring},
	} {
		a := app.App{Spec: tt.spec}
		a.ServiceTemplate = tt.template
		a.Ports = []int{5432}
		if got := a.Maintenance(); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if closed := a.ClosedPorts(5432, nil); (len(closed) == 0) != (tt.want != "") {
			t.Errorf("%s: got the closed ports %v", name, closed)
		}
	}
}
