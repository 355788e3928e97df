package compose_test

import (
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply/compose"
)

func TestHostAccess(t *testing.T) {
	dir := t.TempDir()
	file := `
services:
  media:
    image: x
    volumes: ["/srv/media:/media:ro", "/srv/downloads:/in"]
    devices: ["/dev/dri:/dev/dri", "/dev/ttyUSB0:/dev/modem:rw", "acme.example/tuner=0"]
  model:
    image: x
    deploy:
      resources: {reservations: {devices: [{driver: nvidia, count: 2, capabilities: [gpu]}]}}
  all: {image: x, gpus: all}
  video: {image: x, volumes: ["/dev/dri:/dev/dri", "/dev/shm:/dev/shm"]}
  chosen:
    image: x
    gpus: [{driver: nvidia, device_ids: ["0", "acme.example/gpu=1"]}]
  old: {image: x, runtime: nvidia, environment: {NVIDIA_VISIBLE_DEVICES: "0,1"}}
  home: {image: x, network_mode: host}
  agent:
    image: x
    deploy: {mode: global}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "state:/state"]
volumes: {state: {}}
`

	p, err := compose.Load(t.Context(), nil, dir, []compose.File{{Name: dir + "/compose.yaml", Content: []byte(file)}}, nil)
	if err != nil {
		t.Fatal(err)
	}

	apps := map[string]app.App{}
	for _, s := range p.Specs {
		apps[s.App.Name] = s.App
		if err := s.App.Validate(); err != nil {
			t.Error(err)
		}
	}

	if v := apps["media"].Volumes; len(v) != 2 || v[0] != (app.Volume{Source: "/srv/media", Path: "/media", ReadOnly: true}) || v[1].ReadOnly {
		t.Errorf("directories: %+v", v)
	}

	for name, want := range map[string][]string{
		"media": {"/dev/dri", "/dev/ttyUSB0:/dev/modem:rw", "acme.example/tuner=0"}, "model": {"gpu=2"}, "all": {"gpu=all"},
		"video": {"/dev/dri"}, "chosen": {"nvidia.com/gpu=0", "acme.example/gpu=1"}, "old": {"nvidia.com/gpu=0", "nvidia.com/gpu=1"},
	} {
		if got := apps[name].Devices; !slices.Equal(got, want) {
			t.Errorf("devices of %s: got %q, want %q", name, got, want)
		}
	}

	if !apps["home"].HostNetwork || !apps["agent"].Global {
		t.Errorf("network_mode: host and mode: global are lost: %+v, %+v", apps["home"], apps["agent"])
	}
	if v := apps["agent"].Volumes; len(v) != 1 || v[0].Shared {
		t.Errorf("the volume of a service on each machine: %+v", v)
	}
	if len(p.Unsupported) != 1 || !strings.Contains(p.Unsupported[0], "there is no Docker here") {
		t.Errorf("unsupported: %q", p.Unsupported)
	}
}
