package brain

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/netstack"
	"lattice/node/config"
	"lattice/node/host/address"
	"lattice/node/host/systemd"
	"lattice/node/replica/quorum"
)

// A binding keeps the filter of all the process's ports in step with its config.Binding. It is safe for concurrent use.
type binding struct {
	file     string
	floating []netip.Addr
	filter   netstack.Filter
	log      *slog.Logger

	mu        sync.Mutex // guards what follows
	current   config.Binding
	isUnsaved bool // current is only in effect until the process ends
}

// openBinding decides who may connect, and makes cfg open its ports accordingly. The caller has locked the data directory.
func openBinding(cfg *config.BrainConfig, hasCell bool, log *slog.Logger) (*binding, error) {
	dir := brainDir(cfg.Common)
	b := &binding{file: filepath.Join(dir, quorum.BindingFile), floating: cfg.Router.FloatingAddresses, log: log}

	var saved config.Binding
	err := atomicfile.ReadJSON(b.file, &saved)
	if err != nil && !cfg.Bind.IsValid() {
		return nil, fmt.Errorf("can't tell who may connect, because %w: start with --bind 127.0.0.1 for only this machine, "+
			"or --bind 0.0.0.0 for all", err)
	}

	// prepare has reported any error.
	local, _ := quorum.Inspect(dir)
	b.current = config.StartBinding(cfg.Bind, saved, !local.Single && local.ID == "")

	// A service, and a brain whose cells are all elsewhere, are meant for the network.
	if !hasCell || systemd.IsService() {
		b.current = b.current.OpenFor("its role")
	}

	// An address that was saved may only appear later, as a VPN's does after a reboot.
	if b.current.Address != saved.Address {
		if err := checkBindAddress(b.current); err != nil {
			return nil, err
		}
	}
	if b.current.IsOneAddress() && cfg.FollowAddress {
		cfg.Advertise, cfg.FollowAddress = b.current.Address.String(), false
	}

	if err := b.saveAtStart(saved); err != nil {
		return nil, err
	}
	cfg.Net.Filter = &b.filter
	return b, b.applyFilter()
}

// shareBinding makes a cell's ports and address follow what openBinding has decided for its machine.
func shareBinding(bound config.BrainConfig, c *config.CellConfig) {
	c.Net = bound.Net
	c.Advertise = bound.Advertise
	c.FollowAddress = bound.FollowAddress
}

// saveAtStart saves the binding if it has changed. A full disk only stops the start if the next one would be more open.
func (b *binding) saveAtStart(saved config.Binding) error {
	isImplied := !saved.Address.IsValid() && b.current == config.OpenBinding
	if b.current == saved || isImplied {
		return nil
	}

	err := b.save(b.current)
	if err != nil && b.current.Address.IsUnspecified() {
		b.log.Warn("can't save who may connect, so the next start needs --bind again", "err", err)
		return nil
	}
	return err
}

func checkBindAddress(b config.Binding) error {
	if b.IsOneAddress() && !address.IsOwn(b.Address) {
		return app.Invalid("can't bind to %s, because this machine doesn't have that address: "+
			"use one that 'ip address' lists, or 0.0.0.0 for all", b.Address)
	}
	return nil
}

func (b *binding) get() config.Binding {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.current
}

// set saves a binding, and puts it into effect.
func (b *binding) set(next config.Binding) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.change(next)
}

// openFor opens a cluster that is only closed by default, because something needs the network. need names that, and may be empty.
// The result is a sentence for the user, or "" if nothing has changed.
func (b *binding) openFor(need string) (note string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	next := b.current.OpenFor(need)
	if next == b.current {
		return "", nil
	}
	if err := b.change(next); err != nil {
		return "", err
	}

	b.log.Info("opened the cluster to other machines", "reason", need)
	return "Other machines can now reach this cluster and its apps, because " + need + " needs that.", nil
}

// change is set for a caller that holds b.mu. After an error, the former binding is in effect, except that a full disk doesn't
// keep the cluster from being closed.
func (b *binding) change(next config.Binding) error {
	before := b.current
	if next == before && !b.isUnsaved {
		return nil
	}
	saveErr := b.save(next)
	if saveErr != nil && !next.IsLocal() {
		return app.DiskFull("nothing was changed, because Lattice can't %v: free up some space, and try again", saveErr)
	}

	b.current = next
	if err := b.applyFilter(); err != nil {
		b.current = before
		return errors.Join(err, b.applyFilter(), b.save(before))
	}

	b.isUnsaved = saveErr != nil
	if b.isUnsaved {
		return app.DiskFull("the cluster is closed, but only until Lattice restarts, because it can't %v: free up some space, and try again",
			saveErr)
	}
	return nil
}

func (b *binding) save(next config.Binding) error {
	if err := atomicfile.MkdirAll(filepath.Dir(b.file), 0o700); err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(b.file, next); err != nil {
		return fmt.Errorf("save who may connect: %w", err)
	}
	return nil
}

// applyFilter leaves Admission.From to the router, which learns where the containers are.
func (b *binding) applyFilter() error {
	return b.filter.Change(func(a *netstack.Admission) {
		a.Everybody, a.To = b.current.Address.IsUnspecified(), nil
		if b.current.IsOneAddress() {
			a.To = append([]netip.Addr{b.current.Address}, b.floating...)
		}
	})
}
