package compose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
)

// hostAccess sets the host resources that the service uses.
func (c converter) hostAccess(a *app.App) {
	s := c.service
	for _, d := range s.Devices {
		a.Devices = append(a.Devices, deviceText(d.Source, d.Target, d.Permissions))
	}

	requests := s.Gpus
	if d := s.Deploy; d != nil {
		a.Global = d.Mode == "global"
		if d.Resources.Reservations != nil {
			requests = slices.Concat(requests, d.Resources.Reservations.Devices)
		}
	}

	switch s.Runtime {
	case "", "runc":
	case "nvidia":
		if len(requests) == 0 {
			requests = nvidiaRequests(a.Env["NVIDIA_VISIBLE_DEVICES"])
		}
	case "crun", "youki", "io.containerd.runc.v2":
		c.addNote("runtime: apps run with runc")
	default: // such as gVisor or Kata Containers
		c.addUnsupported("runtime %s: apps run with runc, in no sandbox other than a user namespace: remove it if that is enough", s.Runtime)
	}

	for _, r := range requests {
		a.Devices = append(a.Devices, c.deviceRequest(r)...)
	}
}

// deviceText returns a device in the syntax of app.ParseDevice.
func deviceText(source, target, access string) string {
	if strings.HasPrefix(source, "/") && ((target != "" && target != source) || (access != "" && access != "rwm")) {
		return strings.TrimSuffix(source+":"+target+":"+access, ":")
	}
	return source
}

// nvidiaRequests returns the GPUs that NVIDIA's runtime gives a container with this variable.
func nvidiaRequests(visible string) []types.DeviceRequest {
	switch visible {
	case "void", "none":
		return nil
	case "", "all":
		return []types.DeviceRequest{{Driver: "nvidia", Count: app.AllGPUs}}
	}
	return []types.DeviceRequest{{Driver: "nvidia", IDs: strings.Split(visible, ",")}}
}

// deviceRequest returns the devices that a request stands for.
func (c converter) deviceRequest(r types.DeviceRequest) []string {
	if len(r.IDs) > 0 {
		var names []string
		for _, id := range r.IDs {
			if !strings.Contains(id, "=") { // the number or UUID of an NVIDIA GPU
				id = "nvidia.com/gpu=" + id
			}
			names = append(names, id)
		}
		return names
	}

	switch {
	case r.Driver != "" && r.Driver != "nvidia" && r.Driver != "amd" && !slices.Contains(r.Capabilities, "gpu"):
		c.addUnsupported("devices of the driver %s: name them with 'device_ids', as 'ltc cells' lists them", r.Driver)
		return nil
	case r.Count == 0 || r.Count == app.AllGPUs: // without a number, all
		return []string{"gpu=all"}
	}
	return []string{fmt.Sprintf("gpu=%d", r.Count)}
}
