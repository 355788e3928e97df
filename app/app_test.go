package app_test

import (
	"reflect"
	"slices"
	"testing"

	"lattice/app"
)

// What a change of a field does depends on the part of App that it is in, so a new field
// must be in one of them.
func TestAppHasOnlyParts(t *testing.T) {
	for f := range reflect.TypeFor[app.App]().Fields() {
		if !f.Anonymous && !slices.Contains([]string{"Name", "ApplySet", "AppliedFrom", "DataPeers", "Origin", "Follow", "Declared"}, f.Name) {
			t.Errorf("App.%s belongs in Spec if it needs new containers, otherwise in Scale, Routing or AppStatus", f.Name)
		}
	}
}

func TestPinnedImage(t *testing.T) {
	for _, tt := range []struct{ image, digest, want string }{
		{"nginx:1", "sha256:ab", "nginx:1@sha256:ab"},
		{"nginx@sha256:ab", "sha256:ab", "nginx@sha256:ab"},
		{"lattice/hello", "", "lattice/hello"},
	} {
		if got := (app.App{Spec: app.Spec{Image: tt.image, Digest: tt.digest}}).PinnedImage(); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.image, got, tt.want)
		}
	}
}

func TestSpecEqual(t *testing.T) {
	base := app.Spec{Image: "x", Env: map[string]string{"A": "1", "B": "2"}, Ports: []int{80}}
	same := base
	same.Command = []string{}
	same.Volumes = []app.Volume{}
	same.Env = map[string]string{"B": "2", "A": "1"}
	if !base.Equal(same) {
		t.Error("nil and empty lists differ")
	}

	for _, f := range reflect.VisibleFields(reflect.TypeFor[app.Spec]()) {
		if f.Anonymous || f.Name == "ImageVolumes" || f.Name == "ImagePlatforms" { // they follow from Digest
			continue
		}

		changed := base
		v := reflect.ValueOf(&changed).Elem().FieldByIndex(f.Index)
		other := app.Spec{
			Image: "y", Digest: "d", Command: []string{"c"}, Args: []string{"a"}, Dir: "/d", User: "u", Env: map[string]string{"A": "2"},
			MemoryMB: 1, DiskMB: 1, CPUWeight: 1, CPUMilli: 1, PlacementRules: app.PlacementRules{Zones: []string{"z"}}, Ports: []int{81},
			Check: app.Check{Path: "/"}, Startup: &app.Check{}, Readiness: &app.Check{},
			PreStart: []app.Hook{{}}, PostStart: []app.Hook{{}}, PreStop: []app.Hook{{}},
			ImageCheck: &app.Check{}, Volumes: []app.Volume{{Path: "/v"}},
			ConfigFiles: []app.ConfigFile{{Path: "/f"}}, Secrets: []app.SecretFile{{Secret: "s"}}, Services: []app.ServiceBinding{{Service: "db"}},
			SecretVersions: map[string]string{"s": "1"}, Privileged: true, HostNetwork: true, NetworkOf: "vpn", StartTimeout: 1,
			Access: app.AccessRules{RedirectHTTPS: true}, Compose: true, RemoveEnv: []string{"C"},
			ContainerOptions: app.ContainerOptions{
				ExtraHosts: map[string]string{"db": "10.0.0.1"}, StopSignal: "SIGINT",
				ShmMB: 128, Tmpfs: []string{"/run"}, Ulimits: map[string]app.Ulimit{"core": {}},
				ReadOnly: true, Sysctls: map[string]string{"net.core.somaxconn": "9"}, CapAdd: []string{"SYS_NICE"},
				AppArmor: "strict", CapDrop: []string{"ALL"}, Devices: []string{"gpu"},
				Hostname: "h", DomainName: "lan", DNSOptions: []string{"rotate"}, CPUSet: "0", OOMScoreAdj: 1,
				GroupAdd: []string{"audio"}, DNSSearch: []string{"example.com"}, DNS: []string{"10.0.0.1"},
				PIDsLimit: 9, LogRateLimit: new(9), CPULimit: 1, Init: new(true), StdinOpen: true, TTY: true, NoNetwork: true,
			},
		}

		v.Set(reflect.ValueOf(other).FieldByIndex(f.Index))
		if base.Equal(changed) {
			t.Errorf("a change of Spec.%s goes unnoticed: give it a value in this test, and a JSON name", f.Name)
		}
	}
}
