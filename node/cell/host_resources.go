package cell

import (
	"sync"
	"time"

	"lattice/app"
)

// hostResources returns what apps may use of the host.
func (c *Cell) hostResources() app.HostResources {
	names, _ := c.devices.get()
	r := app.HostResources{Paths: c.cfg.AllowPaths, Shared: c.cfg.SharedPaths, Devices: names, Network: c.cfg.AllowHostNetwork}
	if c.grants != nil {
		r.Socket = c.grants.Socket()
	}
	return r
}

// deviceInterval is how old the list of devices may be.
const deviceInterval = 10 * time.Second

// hostDevices remembers the devices of the host for a while.
type hostDevices struct {
	list func() (names, problems []string) // nil: there are none

	mu              sync.Mutex // guards the fields below
	listed          time.Time
	names, problems []string
}

func (d *hostDevices) get() (names, problems []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.list != nil && time.Since(d.listed) >= deviceInterval {
		d.names, d.problems = d.list()
		d.listed = time.Now()
	}
	return d.names, d.problems
}
