package agent

import (
	"context"
	"errors"
	"fmt"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// errNetworkGone is why a container is stopped that used the network of another one.
var errNetworkGone = &causedError{
	errors.New("the instance whose network it uses has ended"), app.CauseNetwork, lifecycle.FailureNetworkGone,
}

// joinNetwork waits until the instance runs whose network this one uses, and returns an attachment with its
// address. The ports have none on the host: routers reach them through the private network.
func (in *instance) joinNetwork(ctx context.Context, guid string, ports []int) (cells.Attachment, error) {
	as := in.assignment()
	owner := as.App.NetworkOwner()
	for waiting := false; ; {
		changed := in.agent.statusChanged.Changed()
		if l, ok := in.agent.runningAttachment(owner, as.Index); ok {
			if l.HostNetwork {
				return cells.Attachment{},
					fmt.Errorf("%s uses the network of its cell, which this app has to ask for itself: set host_network in place of network_of", owner)
			}

			done, err := in.agent.KeepAwake(ctx, l.GUID)
			if err != nil {
				return cells.Attachment{}, err
			}

			done()
			l = cells.Attachment{GUID: guid, App: as.App.Name, IP: l.IP, NetworkOf: l.GUID, Ports: []app.PortMapping{}}
			for _, port := range ports {
				l.Ports = append(l.Ports, app.PortMapping{Container: port})
			}
			return l, nil
		}

		if !waiting {
			waiting = true
			in.reportWait(fmt.Sprintf("waiting for %s/%d, whose network it uses", owner, as.Index), app.CauseNetwork)
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return cells.Attachment{}, ctx.Err()
		}
	}
}

// runningAttachment returns the attachment of the newest running container of an instance of an app.
func (a *Agent) runningAttachment(name string, index int) (l cells.Attachment, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	var newest uint64
	for _, in := range a.instances {
		s := in.state()
		v := s.Status()
		if v.App == name && v.Index == index && v.GUID != "" && v.Task == nil && !v.Stopping && !v.Stray && (!ok || v.Revision > newest) {
			l = s.Attachment
			ok = true
			newest = v.Revision
		}
	}
	return l, ok
}

// watchNetwork returns once the container has ended whose network the instance uses, or nil at once if it has its own.
func (in *instance) watchNetwork(ctx context.Context, s *lifecycle.State) error {
	owner := s.Attachment.NetworkOf
	if owner == "" {
		return nil
	}

	_, err := in.agent.cfg.Runtime.Wait(ctx, owner)
	if ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil && !errors.Is(err, app.ErrNotFound) {
		return err
	}
	return errNetworkGone
}

// containersInNetwork returns a container, and the containers that use its network.
func (a *Agent) containersInNetwork(guid string) []string {
	all := []string{guid}
	for _, in := range a.allInstances() {
		if s := in.state(); s.Attachment.NetworkOf == guid {
			all = append(all, s.GUID)
		}
	}
	return all
}
