package plan

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
)

// checkNetworks returns a Failure if a network of the project would be shared by accident. Compose calls it PROJECT_NAME, so admin_net of
// the project shop is the same as net of the project shop_admin. A project that is in the network already stays there.
func (d *Deployment) checkNetworks(state apply.State) error {
	if d.Files.Compose.Files == nil {
		return nil
	}

	project := d.Files.Compose.Name
	for key, network := range d.Files.Compose.Files.OwnNetworks() {
		isJoined := slices.ContainsFunc(d.Steps, func(s Step) bool { return slices.Contains(s.Want.Networks, network) })
		var members []string
		for _, s := range state.Apps {
			if slices.Contains(app.JoinedNetworks(s.App.Name, s.App.Networks), network) {
				members = append(members, app.ProjectOf(s.App.Name))
			}
		}

		// A project that is merely a guest has another beginning. One that could be either is taken for a guest of a default network.
		i := slices.IndexFunc(members, func(other string) bool { return strings.HasPrefix(network, other+"_") })
		if isJoined && i >= 0 && !slices.Contains(members, project) && key != "default" {
			return &apply.Failure{
				Kind: apply.BadInput,
				Err: fmt.Errorf("the network %s would be called %s, like one of the project %s, so their services would reach each other",
					key, network, members[i]),
				Hint: fmt.Sprintf("rename it in the file; to share it, give it `name: %s` and `external: true`", network),
			}
		}
	}
	return nil
}
