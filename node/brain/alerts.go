package brain

import (
	"net/netip"
	"slices"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
	"lattice/diagnose/doctor"
	"lattice/diagnose/explain"
	"lattice/internal/egress"
	"lattice/leader/alerts"
)

// openAlerts loads the alerts and their receivers.
func (l *leader) openAlerts() (err error) {
	l.alerts, err = alerts.Open(alerts.Config{
		Store:   l.store,
		Term:    l.store.Term(),
		Key:     l.store.SecretsKey(),
		Leader:  l.node,
		Cluster: l.cfg.Domain,
		Observe: l.observe,
		Dialer:  l.receiverDialer,
		Emit:    l.journal.Emit,
		Log:     l.log.With("part", "alerts"),
		Speed:   l.cfg.AlertSpeed,
	})
	return err
}

// observe returns the data that 'ltc doctor' and 'ltc explain' would get from the API, except for facts that need a
// connection. It implements alerts.Config.Observe.
func (l *leader) observe(project string) alertrules.Input {
	forks := l.sched.Forks()
	in := alertrules.Input{
		Now:      time.Now(),
		Cells:    l.sched.Cells(),
		Apps:     l.sched.ProjectStatuses(project),
		Tasks:    l.sched.Tasks(),
		Volumes:  l.sched.Volumes().ListOf(project),
		Releases: l.deploys.Releases(project),
		Problems: doctorAPI{l}.Problems(),
		Requests: l.history.FailedRequests(project, explain.ErrorWindow),
		Findings: map[string][]app.Finding{l.node: append(doctor.BrainHost(l.cfg.DataDir), l.checkAuthority())},
	}
	in.Forks = doctor.ForksAmong(append(forks, l.sched.Forks()...)) // one may have come or gone meanwhile
	in.Brains, _ = l.quorum.Brains()
	for _, b := range in.Brains {
		reported, _ := l.standbyProblems.Load(b.Name)
		problems, _ := reported.([]app.Problem)
		for _, p := range problems {
			if lacking[p.Rule] != "" {
				in.Findings[b.Name] = append(in.Findings[b.Name], app.Finding{Rule: p.Rule, Message: p.Error, Fix: p.Advice})
			}
		}
	}

	in.Cells = append(slices.DeleteFunc(in.Cells, func(c app.Cell) bool { return l.secrets.IsRevoked(c.ID) }), l.goneCells(in.Cells)...)
	if len(in.Volumes) > 0 {
		in.Events = l.journal.Tail(app.EventQuery{Kind: app.EventVolumeFailedOver, Limit: 20})
	}
	return in
}

// lacking says what a machine is running out of, by the rule of the alert.
var lacking = map[app.AlertRule]string{app.AlertDisk: "disk space", app.AlertMemory: "memory"}

// hostProblems returns the resource shortages of a standby's machine, which the leader has no other way to learn.
func (b *brain) hostProblems() (all []app.Problem) {
	for _, f := range doctor.BrainHost(b.cfg.DataDir) {
		if what := lacking[f.Rule]; what != "" {
			all = append(all, app.Problem{What: "is running out of " + what, Error: f.Message, Advice: f.Fix, Rule: f.Rule, Since: time.Now()})
		}
	}
	return all
}

// goneCells returns the cells that have joined and weren't revoked, but are unknown to the scheduler. The scheduler
// forgets a dead cell as soon as nothing depends on that cell.
func (l *leader) goneCells(known []app.Cell) (gone []app.Cell) {
	for _, id := range l.secrets.Enrolled() {
		if !l.isBrain(id) && !slices.ContainsFunc(known, func(c app.Cell) bool { return c.ID == id }) {
			gone = append(gone, app.Cell{ID: id, State: app.CellDead, Draining: l.sched.IsDraining(id)})
		}
	}
	return gone
}

// receiverDialer returns the dialer for a receiver of alerts. Unless an admin has added the receiver, each connection
// follows the project's current rules.
func (l *leader) receiverDialer(r app.AlertReceiver) egress.Dialer {
	if r.User == "" {
		return egress.Dialer{Net: l.cfg.Net}
	}
	return egress.Dialer{
		Net: l.cfg.Net,
		Check: func(protocol string, to netip.AddrPort) error {
			return l.checkDestination(l.sched.Project(r.Project), protocol, to)
		},
	}
}
