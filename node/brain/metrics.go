package brain

import (
	"io"
	"time"

	"lattice/app"
	"lattice/leader/metrics"
	"lattice/router"
)

// metricsState returns what this brain knows now.
func (b *brain) metricsState() (s metrics.State) {
	s.Brains, _ = b.quorum.Brains()
	if l := b.leader.Load(); l != nil {
		s.Apps = l.sched.Statuses()
		s.Cells = l.sched.Cells()
		s.Volumes = l.sched.Volumes().List()
		s.Alerts = l.alerts.Alerts("")
	}
	return s
}

// writeMetrics is ingress.Ingress.MoreMetrics.
func (b *brain) writeMetrics(w io.Writer) {
	_ = b.metricsState().For(app.System()).Write(w, time.Now()) // fails only if the client disconnected
}

// writeMetricsFor is server.Config.WriteMetrics. Writing fails only if the client disconnected.
func (b *brain) writeMetricsFor(w io.Writer, r app.Principal) {
	if r.HasAllProjects() {
		_ = router.WriteMetrics(w, b.countsByRouter())
	} else {
		_ = router.WriteAppMetrics(w, b.countsByRouter(), func(name string) bool { return r.HasProject(app.ProjectOf(name)) })
	}
	_ = b.metricsState().For(r).Write(w, time.Now())
}
