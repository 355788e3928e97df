package placement

import (
	"fmt"
	"slices"

	"lattice/app"
)

// updateGuests records whose network the app uses. The apps that use this app's network depend on this app's cells, and
// so are reconciled as well.
func (p *Planner) updateGuests(state *appState, a *app.App) {
	if state.spec != nil && state.spec.NetworkOf != "" {
		delete(p.guests[state.spec.NetworkOwner()], state.name)
	}

	if a != nil && a.NetworkOf != "" {
		owner := a.NetworkOwner()
		if p.guests[owner] == nil {
			p.guests[owner] = map[string]bool{}
		}
		p.guests[owner][state.name] = true
	}

	for guest := range p.guests[state.name] {
		p.dirty[guest] = p.apps[guest]
	}
}

// takeGuests removes and returns the instances in p.missing that use another app's network. These guests are placed
// after their hosts.
func (p *Planner) takeGuests() []pendingInstance {
	var guests []pendingInstance
	p.missing = slices.DeleteFunc(p.missing, func(pending pendingInstance) bool {
		if pending.spec.NetworkOf == "" {
			return false
		}
		guests = append(guests, pending)
		return true
	})
	return guests
}

// recordHost records where this plan places an instance whose network others use.
func (p *Planner) recordHost(pending pendingInstance, cell *cellCapacity) {
	if len(p.guests[pending.app.name]) == 0 {
		return
	}
	if p.newHosts == nil {
		p.newHosts = map[string]*cellCapacity{}
	}
	p.newHosts[instanceName(pending.app.name, pending.index)] = cell
}

func instanceName(name string, index int) string { return fmt.Sprintf("%s/%d", name, index) }

// hostOf returns the cell of the instance whose network an instance of spec uses, or nil. There may be several hosts
// during a replacement; isThere reports whether any host is on a cell.
func (p *Planner) hostOf(spec *app.App, index int) (host *cellCapacity, isThere func(cell string) bool) {
	var all []*Instance
	if owner := p.apps[spec.NetworkOwner()]; owner != nil {
		for i := range owner.instances {
			if owner.instances[i].Index == index && owner.cells[i] != nil {
				all = append(all, &owner.instances[i])
			}
		}
	}

	isThere = func(cell string) bool {
		return slices.ContainsFunc(all, func(inst *Instance) bool { return inst.Cell == cell })
	}
	if len(all) == 0 {
		return p.newHosts[instanceName(spec.NetworkOwner(), index)], isThere
	}
	return p.capacity.byID[healthiest(all).Cell], isThere
}

// isLeftBehind reports whether the instance whose network inst uses has moved to another cell.
func (p *Planner) isLeftBehind(spec *app.App, inst *Instance) bool {
	if spec.NetworkOf == "" {
		return false
	}
	host, isThere := p.hostOf(spec, inst.Index)
	return host != nil && host.ID != inst.Cell && !isThere(inst.Cell)
}

// volumeOfGuest returns a named volume of an instance that uses the network of the pending instance, and can therefore
// only run on the same cell.
func (p *Planner) volumeOfGuest(pending pendingInstance) (key app.VolumeKey, bound bool) {
	if pending.app == nil { // a task
		return key, false
	}

	guests := make([]string, 0, len(p.guests[pending.app.name]))
	for guest := range p.guests[pending.app.name] {
		guests = append(guests, guest)
	}

	slices.Sort(guests)
	for _, guest := range guests {
		if key, bound = p.boundVolume(p.apps[guest].spec, pending.index); bound {
			return key, true
		}
	}
	return key, false
}

// cellWithNetwork returns the cell of the instance whose network the pending instance uses, or nil and the reason if
// that cell doesn't fit.
func (p *Planner) cellWithNetwork(pending pendingInstance) (*cellCapacity, rejection) {
	owner := pending.spec.NetworkOwner()
	host, _ := p.hostOf(pending.spec, pending.index)
	if host == nil {
		return nil, reject(app.CauseNetwork, fmt.Sprintf("it waits for %s, whose network it uses", instanceName(owner, pending.index)))
	}

	for _, v := range pending.spec.NamedVolumes() {
		key := v.Key(pending.spec.Name, pending.index)
		if why := p.heldVolumes[key]; why != "" {
			return nil, volumeHeld(key, why)
		}

		if at := p.volumeCell(key); at != "" && at != host.ID {
			return nil, reject(
				app.CauseVolume,
				fmt.Sprintf(
					"its volume %s is on cell %s, and %s, whose network it uses, on cell %s: 'ltc volume move %s --to %s' brings them together",
					key, at, owner, host.ID, key, host.ID),
			)
		}
	}

	if p.capacity.fits(host, pending.oldCell, p.predecessorResources(pending, host)) {
		return host, rejection{}
	}

	d := p.capacity.diagnose(pending.spec, []*cellCapacity{host})
	reason := fmt.Sprintf("it can only run with %s, whose network it uses, on cell %s: %s", owner, host.ID, d)
	return nil, reject(app.CauseNetwork, reason).by(d.obstacle())
}
