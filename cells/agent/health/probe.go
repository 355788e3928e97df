package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/netstack"
)

// A Prober runs health checks. HTTP and port checks run in this process, only
// commands run inside the container. At most maxProbes probes start at the same
// time, and at most maxExecProbes commands. A slow probe gives up its slot
// early, so that hanging instances don't delay the checks of others.
type Prober struct {
	runtime    cells.Runtime
	dial       netstack.DialFunc
	probeSlots chan struct{}
	execSlots  chan struct{}
}

// NewProber returns the Prober for all containers of a cell.
func NewProber(rt cells.Runtime, dial netstack.DialFunc) *Prober {
	if dial == nil {
		dial = new(ProbeDialer()).DialContext
	}
	return &Prober{runtime: rt, dial: dial, probeSlots: make(chan struct{}, maxProbes), execSlots: make(chan struct{}, maxExecProbes)}
}

// Probe returns nil if the check passes, otherwise a short error that says what
// is wrong. domain is the cluster's domain, and may be empty.
func (p *Prober) Probe(ctx context.Context, c app.Check, a *app.App, l cells.Attachment, domain string) error {
	if c.Type == app.CheckNone {
		return nil
	}

	done, err := p.acquireSlot(ctx, c.Type)
	if err != nil {
		return err
	}
	defer done()

	timeout := time.Duration(c.Timeout)
	if timeout <= 0 {
		timeout = app.DefaultCheckTimeout
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	switch c.Type {
	case app.CheckHTTP:
		return p.probeHTTP(ctx, l.IP, Port(c, l), c, newRoutedRequest(a, c, l, domain))
	case app.CheckCommand:
		return p.probeCommand(ctx, l.GUID, c)
	}
	return p.ProbeTCP(ctx, l.IP, Port(c, l))
}

// acquireSlot waits for a free slot. done releases it; after slowProbeTime it
// is released automatically.
func (p *Prober) acquireSlot(ctx context.Context, t app.CheckType) (done func(), err error) {
	slots := p.probeSlots
	if t == app.CheckCommand {
		slots = p.execSlots
	}

	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	free := sync.OnceFunc(func() { <-slots })
	timer := time.AfterFunc(slowProbeTime, free)
	return func() { timer.Stop(); free() }, nil
}

// ProbeDialer returns a dialer whose connections don't count as a use of the instance.
func ProbeDialer() net.Dialer {
	return net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		closed := c.Control(func(fd uintptr) {
			err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_TTL, cells.ProbeTTL)
		})
		return errors.Join(closed, err)
	}}
}

// ProbeTCP returns nil if a port accepts a connection.
func (p *Prober) ProbeTCP(ctx context.Context, ip netip.Addr, port int) error {
	c, err := p.dial(ctx, "tcp", netip.AddrPortFrom(ip, uint16(port)).String())
	if err != nil {
		return fmt.Errorf("port %d: %s", port, shortError(err))
	}
	return c.Close()
}

// Refuses reports whether a port refuses connections. A port that doesn't answer in time, as on an overloaded app, doesn't count.
func (p *Prober) Refuses(ctx context.Context, ip netip.Addr, port int) bool {
	c, err := p.dial(ctx, "tcp", netip.AddrPortFrom(ip, uint16(port)).String())
	if err == nil {
		_ = c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

func (p *Prober) probeHTTP(ctx context.Context, ip netip.Addr, port int, c app.Check, as routedRequest) error {
	accepted, err := app.ParseStatusCodes(c.StatusCodes)
	if err != nil {
		return err
	}

	path := cmp.Or(c.Path, "/")
	resp, err := as.send(ctx, p.dial, netip.AddrPortFrom(ip, uint16(port)).String(), path, c.HTTPS)
	if err != nil {
		return fmt.Errorf("GET %s on port %d: %s", path, port, shortError(err))
	}
	defer resp.Body.Close()

	if !accepted.Contains(resp.StatusCode) {
		return fmt.Errorf("GET %s on port %d: answered %d, wanted %s", path, port, resp.StatusCode, accepted)
	}
	return nil
}

func (p *Prober) probeCommand(ctx context.Context, guid string, c app.Check) error {
	args := c.Exec
	if len(args) == 0 {
		args = []string{"/bin/sh", "-c", c.Command}
	}

	code, output, err := p.runtime.ExecSync(ctx, guid, args)
	if errors.Is(err, cells.ErrCommand) && len(c.Exec) == 0 { // the image has no shell
		code, output, err = p.runtime.ExecSync(ctx, guid, []string{cells.HelperPath, "shell", c.Command})
	}

	// The errors leave the command out: viewers read them, and a password may have been filled into it.
	if err != nil {
		return fmt.Errorf("the check's command: %s", strings.TrimPrefix(shortError(err), cells.ErrCommand.Error()+": "))
	}
	if code != 0 {
		return fmt.Errorf("the check's command ended with exit code %d: %s", code, cmp.Or(LastLine(output), "no output"))
	}
	return nil
}

// maxShownOutput is the longest output in the error of a command, in bytes.
const maxShownOutput = 300

// LastLine returns the last line with text, which usually has the reason. What a progress bar has
// overwritten isn't part of it.
func LastLine(output string) string {
	output = strings.TrimSpace(output)
	return truncate(output[strings.LastIndexAny(output, "\r\n")+1:], maxShownOutput)
}

// truncate shortens a text to most bytes.
func truncate(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}

// shortError returns the cause of a network error without the addresses around
// it.
func shortError(err error) string {
	var timeout net.Error
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, syscall.EHOSTUNREACH):
		return "no route to host"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return "no answer in time"
	}
	return err.Error()
}
