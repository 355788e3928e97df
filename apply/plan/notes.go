package plan

import (
	"fmt"
	"slices"

	"lattice/app"
)

// AllNotes returns the messages shown before the steps begin. See source.Source.AsCompose.
func (d *Deployment) AllNotes() []string {
	notes := slices.Concat(d.Layout.Reminders, d.Layout.Notes, d.Notes, d.portsToOpen())
	switch {
	case !d.Files.Source.AsCompose:
		return notes
	case d.HasNews():
		return slices.Concat(d.Files.Notes, notes)
	case d.Options.DepsOnly && slices.ContainsFunc(d.Steps, Step.getsCopies): // a one-off container's writes don't reach this machine
		return notes
	}
	return d.Layout.Reminders
}

// HasNews reports whether d is a preview or changes an app. Otherwise, the 'compose' commands keep their remarks to themselves.
func (d *Deployment) HasNews() bool {
	changes := func(s Step) bool { return s.Action != Keep && !(d.Options.DepsOnly && s.Named) }
	return d.Options.Preview || slices.ContainsFunc(d.Steps, changes)
}

// getsCopies reports whether the step gives a volume with the copy of a directory to an app that is new or changed.
func (s Step) getsCopies() bool {
	return s.Action != Keep && slices.ContainsFunc(s.Want.Volumes, func(v app.Volume) bool { return v.Files != "" })
}

// portsToOpen returns a note for each port that a preview would newly open to the network. A real deploy reports the addresses
// afterwards.
func (d *Deployment) portsToOpen() (notes []string) {
	if !d.Options.Preview || d.Options.Watch { // 'watch --no-up' only pretends to be a preview
		return nil
	}

	for _, s := range d.Steps {
		for _, r := range s.Want.PortRoutes {
			isSame := func(had app.PortRoute) bool {
				return had.Endpoint() == r.Endpoint() || (r.ExternalPort == 0 && had.Port == r.Port)
			}
			if r.Address.IsLoopback() || slices.ContainsFunc(s.Have.App.PortRoutes, isSame) {
				continue
			}

			port := "port " + r.Endpoint()
			if r.ExternalPort == 0 {
				port = "a free port"
			}
			notes = append(notes, fmt.Sprintf("%s would open %s to the network", s.App, port))
		}
	}
	return notes
}
