package app

import (
	"slices"
	"time"
)

// How long a Compose service without a health check must run to count as working.
const (
	// SettleTime applies to every start. Docker Compose looks for the first time after as long, so people rely on
	// 'up --wait' to notice a program that fails at once.
	SettleTime = 500 * time.Millisecond

	// UpdateSettleTime applies to a new version, before it replaces the old version.
	UpdateSettleTime = 3 * time.Second
)

// A Baseline is what an app did before an update. The new version must do the same wherever the app's routes lead now, and
// without a health check also on the other ports that it still declares. The zero value asks for nothing.
type Baseline struct {
	Ports []int `json:"ports,omitempty"` // the declared TCP ports that were open
	HTTP  []int `json:"http,omitempty"`  // the ports among them that answered an HTTP request, with any status

	// Routes are the ports behind the routes and published ports that the update keeps.
	Routes []RoutedPort `json:"routes,omitempty"`

	// Surveying is the ID of the old instance whose cell has yet to report a Survey. It is empty once the lists are final.
	Surveying string `json:"surveying,omitempty"`
}

// A Survey is the Baseline that a cell has measured on an old instance.
type Survey struct {
	Revision uint64   `json:"revision"` // the new revision, for which the brain has asked
	Baseline Baseline `json:"baseline"`
}

// HasImpliedChecks reports whether an update to a is checked against a whole Baseline. That is so for a Compose service
// without a health check, and for an app whose only check connects to a port.
func (a *App) HasImpliedChecks() bool {
	hasOwnCheck := a.ReadinessCheck() != nil || a.Startup != nil
	return !a.NoImpliedChecks && !hasOwnCheck && (a.Compose || a.Check.Type == CheckPort)
}

// OpenPorts returns the declared ports on which others can connect to one of the listeners, sorted.
func OpenPorts(declared []PortMapping, listeners []Listener) []int {
	var open []int
	for _, l := range listeners {
		port := int(l.Address.Port())
		if l.IsPublic() && slices.ContainsFunc(declared, func(p PortMapping) bool { return p.Container == port }) {
			open = append(open, port)
		}
	}

	slices.Sort(open)
	return slices.Compact(open)
}
