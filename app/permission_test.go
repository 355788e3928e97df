package app_test

import (
	"errors"
	"testing"

	"lattice/app"
)

func TestCheckPermissions(t *testing.T) {
	port := func(ports ...int) (a app.App) {
		for _, p := range ports {
			a.PortRoutes = append(a.PortRoutes, app.PortRoute{ExternalPort: p, Port: 80})
		}
		return a
	}

	privileged := app.App{Spec: app.Spec{Privileged: true}}
	directory := func(readOnly bool) app.App {
		return app.App{Spec: app.Spec{Volumes: []app.Volume{{Source: "/srv", Path: "/srv", ReadOnly: readOnly}}}}
	}
	nfs := func(readOnly bool) app.App {
		return app.App{Spec: app.Spec{Volumes: []app.Volume{{Source: "nfs://nas/other", Path: "/data", ReadOnly: readOnly}}}}
	}
	capability := func(name string) app.App {
		return app.App{Spec: app.Spec{ContainerOptions: app.ContainerOptions{CapAdd: []string{name}}}}
	}
	device := func(text string) app.App {
		return app.App{Spec: app.Spec{ContainerOptions: app.ContainerOptions{Devices: []string{text}}}}
	}

	for _, tt := range []struct {
		name          string
		before, after app.App
		allowed       []app.Permission
		ok            bool
	}{
		{"nothing special", app.App{}, app.App{}, nil, true},
		{"a new port", app.App{}, port(5432), nil, false},
		{"a new port, allowed", app.App{}, port(5432), []app.Permission{app.PermissionPorts}, true},
		{"a port that it had", port(5432), port(5432), nil, true},
		{"another port", port(5432), port(5432, 5433), nil, false},
		{"fewer ports", port(5432, 5433), port(5433), nil, true},
		{"any port", app.App{}, port(0), nil, false},
		{"any port instead of the one that it had", port(5432), port(0), nil, true},
		{"the same port for UDP", port(53),
			app.App{Routing: app.Routing{PortRoutes: []app.PortRoute{{ExternalPort: 53, Protocol: app.UDP}}}}, nil, false},
		{"a named volume", app.App{}, app.App{Spec: app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}}}, nil, true},
		{"an NFS directory", app.App{}, nfs(true), nil, false},
		{"an NFS directory that it could only read", nfs(true), nfs(false), nil, false},
		{"privileged, ports allowed", app.App{}, privileged, []app.Permission{app.PermissionPorts}, false},
		{"privileged", app.App{}, privileged, []app.Permission{app.PermissionPrivileged}, true},
		{"a directory of a cell", app.App{}, directory(true), nil, false},
		{"a directory of a cell, allowed", app.App{}, directory(false), []app.Permission{app.PermissionFolders}, true},
		{"a directory that it could only read", directory(true), directory(false), nil, false},
		{"a directory that it could write to", directory(false), directory(true), nil, true},
		{"no AppArmor profile", app.App{}, app.App{Spec: app.Spec{ContainerOptions: app.ContainerOptions{AppArmor: app.Unconfined}}}, nil, false},
		{"a GPU", app.App{}, device("gpu"), nil, false},
		{"a harmless device", app.App{}, device("/dev/net/tun"), nil, true},
		{"the host's network", app.App{}, app.App{Spec: app.Spec{HostNetwork: true}}, []app.Permission{app.PermissionFolders}, false},
		{"a risky capability", app.App{}, capability("SYS_ADMIN"), nil, false},
		{"a risky capability instead of another", capability("NET_ADMIN"), capability("SYS_ADMIN"), nil, false},
		{"privileged instead of a risky capability", capability("NET_ADMIN"), privileged, nil, false},
		{"a risky capability instead of privileged", privileged, capability("NET_ADMIN"), nil, true},
	} {
		err := app.Project{Name: "shop", Allowed: tt.allowed}.CheckPermissions(tt.before, tt.after)
		if (err == nil) != tt.ok || (err != nil && !errors.Is(err, app.ErrForbidden)) {
			t.Errorf("%s: got %v", tt.name, err)
		}
	}
}
