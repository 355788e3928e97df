package inspect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/source"
)

// A ComposePort says which port of which container 'compose port' asks for.
type ComposePort struct {
	Service  string
	Number   int // the container's number, from 1; 0: the first running container
	Port     int
	Protocol app.Transport
}

// PublishedPort returns where a port of a running container is published.
func PublishedPort(ctx context.Context, e *apply.Env, p source.ComposeProject, ask ComposePort) (app.PublishedPort, error) {
	s, err := e.Brain.App(ctx, p.AppName(ask.Service))
	if err != nil && !errors.Is(err, app.ErrNotFound) {
		return app.PublishedPort{}, err
	}

	latest := []app.Status{s}
	if err := await.Launches(ctx, e, latest); err != nil {
		return app.PublishedPort{}, err
	}
	s = latest[0]

	for _, in := range s.Instances {
		if !in.HasProcess() || (ask.Number != 0 && in.Index != ask.Number-1) {
			continue
		}
		for _, published := range s.App.PublishedPorts(in.Index) {
			if published.Port == ask.Port && published.Protocol == ask.Protocol {
				return published, nil
			}
		}

		return app.PublishedPort{}, fmt.Errorf("no port %d/%s for container %s: publish it under ports in the Compose file",
			ask.Port, strings.ToLower(ask.Protocol.String()), s.App.ContainerName(in.Index))
	}

	if ask.Number != 0 {
		return app.PublishedPort{}, fmt.Errorf("service %q is not running container #%d", ask.Service, ask.Number)
	}
	return app.PublishedPort{}, fmt.Errorf("service %q is not running", ask.Service)
}

// ReportPorts tells Progress which ports the routes of an app open, and for whom.
func ReportPorts(ctx context.Context, e *apply.Env, a app.App) {
	s := PortStatus(ctx, e, a)
	for _, r := range s.PortAddresses {
		at := r.Address
		if r.Protocol != app.TCP {
			at += "/" + string(r.Protocol)
		}

		host, _, _ := net.SplitHostPort(r.Address)
		switch {
		case r.Problem != "":
			e.Progress.Warn("%s is not at %s: %s", a.Name, at, r.Problem)
		case net.ParseIP(host).IsLoopback():
			e.Progress.Info("%s is at %s, open to programs on the router's machine", a.Name, at)
		default:
			e.Progress.Info("%s is at %s, open to the network", a.Name, at)
		}
		if app.IsSharedPortWarning(r.Warning) {
			e.Progress.Info("note: %s: %s", a.Name, r.Warning)
		}
	}
	for _, note := range s.App.LocalPortNotes() {
		e.Progress.Info("note: %s", note)
	}
	WarnOfClientAddresses(e, s)
}

// PortStatus returns the status of an app that opens ports. The result is zero for other apps, and after a warning.
func PortStatus(ctx context.Context, e *apply.Env, a app.App) app.Status {
	if len(a.PortRoutes) == 0 {
		return app.Status{}
	}

	s, err := e.Brain.App(ctx, a.Name)
	if err != nil {
		e.Progress.Warn("the ports of %s are unknown: %v", a.Name, err)
	}
	return s
}

// WarnOfClientAddresses reports once for an app that it doesn't see the addresses of its clients, because of where it runs. What holds
// for every app with such a port is no reason to warn, and the app's status shows it.
func WarnOfClientAddresses(e *apply.Env, s app.Status) {
	known := []string{"", app.IPv6Warning}
	for _, r := range s.PortAddresses {
		if !slices.Contains(known, r.Warning) && !app.IsSharedPortWarning(r.Warning) {
			known = append(known, r.Warning)
			e.Progress.Warn("%s: %s", s.App.Name, r.Warning)
		}
	}
}
