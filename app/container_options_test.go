package app_test

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestContainerOptions(t *testing.T) {
	validate := func(o app.ContainerOptions) error {
		return app.App{
			Name: "web", Spec: app.Spec{Image: "x", ContainerOptions: o, Volumes: []app.Volume{{Source: "data", Path: "/data"}}},
		}.WithDefaults().Validate()
	}

	good := app.ContainerOptions{
		ExtraHosts: map[string]string{"host.docker.internal": app.HostGateway, "db": "10.0.0.1", "six": "fd00::1"},
		StopSignal: "SIGRTMIN+3", ShmMB: 256, Tmpfs: []string{"/run", "/tmp:size=64m,mode=1777,exec,uid=1000660000"}, ReadOnly: true,
		Ulimits: map[string]app.Ulimit{"nofile": {Soft: 1024, Hard: 65536}, "memlock": {Soft: -1, Hard: -1}, "core": {}},
		Sysctls: map[string]string{"net.ipv4.conf.all.src_valid_mark": "1", "kernel.shmmax": "9"},
		CapAdd:  []string{"cap_sys_nice"}, CapDrop: []string{"all"},
	}

	if err := validate(good); err != nil {
		t.Error(err)
	}

	for want, o := range map[string]app.ContainerOptions{
		"use an IP address or host-gateway":       {ExtraHosts: map[string]string{"db": "nix"}},
		"invalid extra host":                      {ExtraHosts: map[string]string{"a b\n": "10.0.0.1"}},
		"unknown stop signal":                     {StopSignal: "SIGTREM"},
		"shm_mb is -1":                            {ShmMB: -1},
		"use an absolute path":                    {Tmpfs: []string{"run"}},
		"can't be mounted at \"/proc/x\"":         {Tmpfs: []string{"/proc/x"}},
		"another volume are mounted at \"/data\"": {Tmpfs: []string{"/data:size=1m"}},
		"unknown option \"suid\"":                 {Tmpfs: []string{"/run:suid"}},
		"unknown ulimit \"rtprio\"":               {Ulimits: map[string]app.Ulimit{"rtprio": {Soft: 1, Hard: 1}}},
		"nofile 1:-1":                             {Ulimits: map[string]app.Ulimit{"nofile": {Soft: 1, Hard: -1}}},
		"core=2:1":                                {Ulimits: map[string]app.Ulimit{"core": {Soft: 2, Hard: 1}}},
		"set it on the cells":                     {Sysctls: map[string]string{"vm.max_map_count": "262144"}},
		"net/../kernel/core_pattern":              {Sysctls: map[string]string{"net/../kernel/core_pattern": "x"}},
		"SYS_MODULE\" can't be added":             {CapAdd: []string{"CAP_SYS_MODULE"}},
		"invalid capability":                      {CapDrop: []string{"-"}},
	} {
		if err := validate(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRiskyCapabilitiesNeedPermission(t *testing.T) {
	for name, want := range map[string]string{"SYS_NICE": "", "NET_ADMIN": app.UnmetPrivileged} {
		a := app.App{Spec: app.Spec{ContainerOptions: app.ContainerOptions{CapAdd: []string{name}}}}
		if got := a.UnmetConstraint(app.Cell{}); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
		if got := a.UnmetConstraint(app.Cell{AllowsPrivileged: true}); got != "" {
			t.Errorf("%s on a cell that allows privileged apps: got %q", name, got)
		}
	}
}
