package brain

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"time"

	"lattice/app"
	"lattice/diagnose/doctor"
)

// doctorAPI implements server.Doctor.
type doctorAPI struct{ l *leader }

// Diagnose runs the checks that only the brain can make about itself.
func (p doctorAPI) Diagnose(ctx context.Context) []app.Finding {
	l := p.l
	fs := append(doctor.BrainHost(l.cfg.DataDir), l.checkAuthority(), l.checkAPICertificate())
	brains, _ := l.quorum.Brains()
	fs = append(fs, doctor.Brains(brains)...)
	fs = append(fs, doctor.GoneCells(l.goneCells(l.sched.Cells()))...)
	fs = append(fs, l.checkLeftOut()...)
	fs = append(fs, doctor.Git(len(l.ssh.keys.List()) > 0))
	fs = append(fs, l.checkVolumeBackups()...)
	fs = append(fs, doctor.BackupPlans(l.backups.Status().Plans)...)
	fs = append(fs, l.drills.Findings(app.PrincipalFromContext(ctx))...)
	fs = append(fs, l.checkRouter(ctx), l.checkOpenPorts())
	fs = append(fs, l.checkFloating()...)
	fs = append(fs, l.sched.RouteFindings(ctx)...)
	fs = append(fs, l.owners.Findings(app.PrincipalFromContext(ctx))...)
	fs = append(fs, l.images.Findings(app.PrincipalFromContext(ctx))...)
	fs = append(fs, l.grantFindings(app.PrincipalFromContext(ctx))...)
	connections := l.checkConnections(ctx)
	fs = append(fs, connections.Findings()...)
	if l.netd != nil {
		fs = append(fs, l.checkTunnel(connections))
		fs = append(fs, doctor.OwnFirewall("firewall of the brain", l.firewall.Status())...)
	}
	return append(fs, l.checkLogs())
}

// checkAuthority checks when the cluster's CA expires.
func (l *leader) checkAuthority() app.Finding {
	return doctor.Certificate("certificate authority", l.ca.NotAfter(), time.Now(),
		"before that date, replace it with 'lattice brain recover --rotate-keys'; all other machines then have to join again")
}

// checkAPICertificate checks that the CA can issue the API's certificate, which the brain renews by itself. It generates a key,
// so it's too costly for the alerts, which an open dashboard polls.
func (l *leader) checkAPICertificate() app.Finding {
	const check = "certificate of the API"
	cert, err := l.ca.Server(nil, nil)
	if err != nil {
		return app.Finding{Check: check, State: app.FindingBroken, Message: err.Error(), Fix: "see the brain's log"}
	}
	return doctor.Certificate(check, cert.Leaf.NotAfter, time.Now(), "restart the brain")
}

// checkRouter requests an app that doesn't exist from the router. Any response
// counts as success.
func (b *brain) checkRouter(ctx context.Context) app.Finding {
	f := app.Finding{Check: "router", State: app.FindingBroken, Fix: "see the brain's log"}
	addr := localAddress(b.ingress.HTTPAddr())
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		f.Message = err.Error()
		return f
	}

	req.Host = "lattice-doctor." + b.cfg.Domain
	resp, err := (&http.Transport{DialContext: b.cfg.Net.Dialer(net.Dialer{}), DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		f.Message = fmt.Sprintf("no response at %s: %v", addr, err)
		return f
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64<<10)) // the content doesn't matter
	return app.Finding{Check: "router", State: app.FindingOK, Message: "responds at " + addr}
}

// SupportFiles returns diagnostic files about the process. The files contain no secrets: settings are masked, and
// secrets are never logged.
func (p doctorAPI) SupportFiles(ctx context.Context) (map[string][]byte, error) {
	var stacks, memory bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&stacks, 1); err != nil {
		return nil, fmt.Errorf("list the goroutines: %w", err)
	}

	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	fmt.Fprintf(&memory, "heap %d bytes in %d objects, %d from the system, %d collections, %d goroutines\n",
		m.HeapAlloc, m.HeapObjects, m.Sys, m.NumGC, runtime.NumGoroutine())

	settings, err := json.MarshalIndent(p.l.cfg.Settings, "", "  ")
	if err != nil {
		return nil, err
	}

	build, _ := debug.ReadBuildInfo()
	return map[string][]byte{
		"goroutines.txt": stacks.Bytes(), "memory.txt": memory.Bytes(), "settings.json": settings, "lattice.log": p.l.debugLogText(ctx),
		"version.txt": fmt.Appendf(nil, "lattice %s\n%s/%s\n%s\n", p.l.version, runtime.GOOS, runtime.GOARCH, build),
	}, nil
}
