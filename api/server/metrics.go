package server

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// MetricsHistory stores recent metrics of apps and cells. All methods can be
// called concurrently.
type MetricsHistory interface {
	// Series returns the metrics of an app or cell during the last span, which is at most 30 days.
	Series(of MetricsSubject, span time.Duration) api.MetricsSeries

	// ProjectSeries is like Series for all apps of a project together.
	ProjectSeries(project string, span time.Duration) api.MetricsSeries

	// Latest returns the newest point of every app and cell.
	Latest() api.LatestMetrics

	// Trends returns the last n points of each app, except the newest.
	Trends(n int) map[string][]api.MetricsPoint
}

// A MetricsSubject is the app or cell whose metrics are requested. Exactly
// one field is set.
type MetricsSubject struct{ App, Cell string }

func (s *server) showHistory(c *gin.Context) (api.MetricsSeries, error) {
	of := MetricsSubject{App: c.Query("app"), Cell: c.Query("cell")}
	project := c.Query("project")
	given := slices.DeleteFunc([]string{of.App, of.Cell, project}, func(name string) bool { return name == "" })
	if len(given) != 1 {
		return api.MetricsSeries{}, app.Invalid("missing query parameter: add one of ?app=NAME, ?project=NAME and ?cell=ID")
	}

	const day = 24 * time.Hour
	span := map[string]time.Duration{"1h": time.Hour, "1d": day, "7d": 7 * day, "30d": 30 * day}[c.DefaultQuery("range", "1h")]
	if span == 0 {
		return api.MetricsSeries{}, app.Invalid("invalid query parameter range=%.40q: use 1h, 1d, 7d or 30d", c.Query("range"))
	}

	var out api.MetricsSeries
	switch who := callerOf(c); {
	case s.cfg.MetricsHistory == nil:
	case project != "" && who.HasProject(project):
		out = s.cfg.MetricsHistory.ProjectSeries(project, span)
	case of.Cell != "", of.App != "" && who.Sees(of.App):
		out = s.cfg.MetricsHistory.Series(of, span)
	}
	out.Points = nonNil(out.Points)
	return out, nil
}

func (s *server) showMetrics(c *gin.Context) {
	c.Header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	c.Status(http.StatusOK)
	if s.cfg.WriteMetrics != nil {
		s.cfg.WriteMetrics(c.Writer, callerOf(c))
	}
}

func roundCents(v float64) float64 { return math.Round(v*100) / 100 }
