package doctor

import "lattice/app"

// Brains checks the leader's view of the brains in a cluster. There are no findings for a single brain.
func Brains(all []app.Brain) []app.Finding {
	if len(all) < 2 {
		return nil
	}

	var fs []app.Finding
	var leader app.Brain
	for _, b := range all {
		if b.Role == app.BrainLeader {
			leader = b
		}
	}

	for _, b := range all {
		check := "brain " + b.Name
		switch {
		case !b.Healthy:
			fs = append(fs, warning(check, "run 'lattice doctor --host' on its machine; if that is lost for good, 'ltc brain remove "+b.Name+"'",
				"is not healthy: %s", b.Problem))
		case b.Version != leader.Version && b.Version != "" && leader.Version != "":
			fs = append(fs, warning(check, "install the same version on all brains, one after another",
				"runs lattice %s, but the leader runs %s", b.Version, leader.Version))
		}
	}

	risk := app.BrainsAtRisk(all)
	switch {
	case risk == "":
		return append(fs, ok("brains", "%s leads %d brains, and %d of them can fail without stopping changes",
			leader.Name, len(all), app.SpareBrains(all)))
	case len(all) == 2:
		return append(fs, warning("brains", "add a third brain, with a token from 'ltc brain token'", "%s", risk))
	}
	return append(fs, warning("brains", "bring back or replace the brains that 'ltc brains' shows as not healthy", "%s", risk))
}
