package brain

import (
	"net/netip"
	"slices"

	"lattice/app"
	"lattice/node/config"
)

// bindSetting is the only one of the api.Settings that belongs to the leader's machine, and not to the whole cluster.
const bindSetting = "bind"

// planBinding returns the binding that an admin at the address and port of client has asked for, or an error if it would lock out
// the admin or a machine of the cluster. An empty text asks for the default.
func (l *leader) planBinding(text, client string) (config.Binding, error) {
	current, next := l.binding.get(), config.LocalBinding
	if text != "" {
		ip, err := config.ParseBind(text)
		if err != nil {
			return next, err
		}
		next = config.Binding{Address: ip}
	}

	from, _ := netip.ParseAddrPort(client)
	switch {
	case next.Address == current.Address:
		return next, nil
	case !l.quorum.Single():
		return next, app.Invalid("nothing was changed, because each brain has its own address: start each with --bind")
	case l.hasOtherMachines() && !next.Admits(l.members.Host()):
		return next, app.Invalid("nothing was changed, because the other cells connect to %s: bind to that or to 0.0.0.0, "+
			"or remove them first", l.members.Host())
	case !next.Address.IsUnspecified() && !from.Addr().Unmap().IsLoopback():
		return next, app.Invalid("nothing was changed, because this could lock you out: run the command on the brain's machine")
	}
	return next, checkBindAddress(next)
}

func (l *leader) hasOtherMachines() bool {
	return l.localCell == "" || slices.ContainsFunc(l.sched.Cells(), func(c app.Cell) bool { return c.ID != l.localCell })
}

// openForJoining makes sure that a new machine can reach the address that it will be told. The result is a sentence for the user, or "".
func (l *leader) openForJoining() (note string, err error) {
	if note, err = l.binding.openFor("a join token"); err != nil {
		return "", err
	}

	switch b := l.binding.get(); {
	case b.IsLocal():
		return "", app.Conflict("no machine could join, because the cluster is bound to %s: "+
			"open it with 'ltc cluster set --bind 0.0.0.0'", b.Address)
	case !b.Admits(l.members.Host()):
		return "", app.Conflict("no machine could join, because the brain is bound to %s, but advertises %s: "+
			"restart it without --advertise, or run 'ltc cluster set --bind 0.0.0.0'", b.Address, l.members.Host())
	}
	return note, nil
}
