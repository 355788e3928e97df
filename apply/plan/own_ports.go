package plan

import (
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
)

// checkOwnPorts refuses a Compose service that begins to publish a port which Lattice uses, because its clients would reach Lattice
// instead. Docker refuses a port that is taken, too. have is the app so far, whose updates go on with a note, as ranges do.
func checkOwnPorts(a, have app.App, state apply.State) error {
	if !a.Compose || state.Project(app.ProjectOf(a.Name)).Fork != nil {
		return nil
	}

	for _, r := range a.WithDefaults().PortRoutes {
		user := ownPorts(state, r.Protocol)[r.ExternalPort]
		isSingle := r.Protocol == app.TCP && r.Size() == 1 && !r.PerInstance
		if user != "" && isSingle && !IsRouterPort(state, r) && !slices.Contains(have.Ports, r.Port) {
			return fmt.Errorf("%s can't publish port %d, because %s uses it: choose another port in the file, "+
				"or go without it by adding --skip-unsupported to 'ltc compose up' or 'ltc apply'", a.Name, r.ExternalPort, user)
		}
	}
	return nil
}
