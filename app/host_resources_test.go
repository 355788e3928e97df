package app_test

import (
	"errors"
	"testing"

	"lattice/app"
)

func TestParseDevice(t *testing.T) {
	for text, want := range map[string]app.Device{
		"/dev/ttyUSB0":                {Path: "/dev/ttyUSB0", Target: "/dev/ttyUSB0", Access: "rwm"},
		"/dev/ttyUSB0:/dev/modem":     {Path: "/dev/ttyUSB0", Target: "/dev/modem", Access: "rwm"},
		"/dev/ttyUSB0:/dev/modem:rw":  {Path: "/dev/ttyUSB0", Target: "/dev/modem", Access: "rw"},
		"/dev/dri:r":                  {Path: "/dev/dri", Target: "/dev/dri", Access: "r"},
		"nvidia.com/gpu=0":            {Name: "nvidia.com/gpu=0"},
		"acme.example/card-x=all:1.2": {Name: "acme.example/card-x=all:1.2"},
		"gpu":                         {GPUs: 1},
		"gpu=2":                       {GPUs: 2},
		"gpu=all":                     {GPUs: app.AllGPUs},
	} {
		if got, err := app.ParseDevice(text); got != want || err != nil {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, want)
		}
	}

	for _, text := range []string{
		"", "ttyUSB0", "/etc/passwd", "/dev/../etc", "/dev/a:/dev/b:/dev/c", "/dev/a:x", "gpu=0", "gpu=-1", "gpu=", "gpu=many",
	} {
		if got, err := app.ParseDevice(text); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%q: got %+v, %v, want an error", text, got, err)
		}
	}
}

func TestHostResourcesNeeded(t *testing.T) {
	cell := app.Cell{HostResources: app.HostResources{
		Paths:   []string{"/srv/media", "/dev/dri", "/etc:ro"},
		Devices: []string{"acme.example/gpu=0", "acme.example/gpu=1", "acme.example/gpu=all", "acme.example/tuner=0"},
	}}
	mount := func(source string, readOnly bool) app.Spec {
		return app.Spec{Volumes: []app.Volume{{Source: source, Path: "/x", ReadOnly: readOnly}}}
	}
	device := func(text string) app.Spec {
		return app.Spec{ContainerOptions: app.ContainerOptions{Devices: []string{text}}}
	}
	for _, c := range []struct {
		spec app.Spec
		lack string
	}{
		{mount("data", false), ""},
		{mount("/srv/media", false), ""},
		{mount("/srv/media/films", false), ""},
		{mount("/srv/mediathek", false), "permission to use /srv/mediathek"},
		{mount("/srv", true), "permission to use /srv"},
		{mount("/etc/ssl", true), ""},
		{mount("/etc/ssl", false), "permission to use /etc/ssl"},
		{device("/dev/dri/renderD128"), ""},
		{device("/dev/kvm"), "permission to use /dev/kvm"},
		{device("/dev/net/tun"), ""},
		{device("acme.example/tuner=0"), ""},
		{device("acme.example/tuner=1"), "the device acme.example/tuner=1"},
		{device("gpu=2"), ""},
		{device("gpu=all"), ""},
		{device("gpu=3"), "3 GPUs"},
		{app.Spec{HostNetwork: true}, "permission to use the host's network"},
	} {
		a := app.App{Spec: c.spec}
		if got := a.UnmetConstraint(cell); got != c.lack {
			t.Errorf("%+v: the cell lacks %q, want %q", c.spec, got, c.lack)
		}
	}

	if got := (&app.App{Spec: device("gpu")}).UnmetConstraint(app.Cell{}); got != "a GPU" {
		t.Errorf("a cell without GPUs lacks %q", got)
	}
}
