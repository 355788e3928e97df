package clustertest_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/diagnose/explain"
	"lattice/diagnose/gather"
	"lattice/test/clustertest"
)

// A firewall keeps a cell from the brain's API, while gossip goes on.
func TestDisconnectedCell(t *testing.T) { clustertest.Virtual(t, testDisconnectedCell) }

func testDisconnectedCell(t *testing.T) {
	ctx := t.Context()
	c := clustertest.New(t)
	admin := caller{c.Client, c.Ready.Token}
	a := c.AddCell("a")
	c.Create("old", 1, app.Spec{})
	container := c.Status("old").Instances[0].GUID
	c.AddCell("b")

	a.Block(c.Brain)
	time.Sleep(2 * time.Minute)
	if !c.Cell("a").IsDisconnected() || c.Cell("b").IsDisconnected() {
		t.Fatalf("got the cells %+v and %+v", c.Cell("a"), c.Cell("b"))
	}
	if !hasAlert(t, admin, "disconnected/a") {
		t.Errorf("got the alerts %+v", must(c.Alerts(ctx))(t))
	}

	findings := must(gather.Findings(ctx, c.Client, must(c.Info(ctx))(t), "ltc", ""))(t)
	if !slices.ContainsFunc(findings, func(f app.Finding) bool { return f.Check == "cell a" && f.State == app.FindingBroken }) {
		t.Errorf("got the findings %+v", findings)
	}

	explainer := gather.Explainer{Brain: c.Client, Program: "ltc"}
	ofCell := must(explainer.Machine(ctx, "a"))(t)
	ofApp := must(explainer.App(ctx, c.Status("old"), explain.AnyInstance))(t)
	for _, e := range []explain.Explanation{ofCell, ofApp} {
		if e.Healthy || !strings.Contains(e.Summary, "is disconnected") {
			t.Errorf("got the explanation %+v", e)
		}
	}

	isWarning := func(s explain.Step) bool { return strings.Contains(s.Text, "is disconnected") }
	if !slices.ContainsFunc(ofCell.History, isWarning) {
		t.Errorf("got the history %+v", ofCell.History)
	}

	for cell, isMeasured := range map[string]bool{"a": false, "b": true} {
		var chart api.MetricsSeries
		must(0, json.Unmarshal([]byte(admin.read(t, c, "/api/v1/history?cell="+cell)), &chart))(t)
		if age := time.Since(chart.At); (age < 30*time.Second) != isMeasured {
			t.Errorf("the chart of %s ended %v ago", cell, age)
		}
	}

	c.Create("new", 4, app.Spec{}) // which only ends if none is placed on a
	if status, body := c.Get("old", "/"); status != http.StatusOK {
		t.Errorf("the app on the cell answers with %d: %s", status, body)
	}

	a.Block()
	c.Wait("the cell is connected", func() bool { return !c.Cell("a").IsDisconnected() && !hasAlert(t, admin, "disconnected/a") })
	if now := c.Status("old").Instances[0].GUID; now != container {
		t.Errorf("the container %s was replaced by %s", container, now)
	}

	c.Create("newest", 2, app.Spec{})
	if !slices.ContainsFunc(c.Status("newest").Instances, func(in app.Instance) bool { return in.Cell == "a" }) {
		t.Errorf("the cell gets no instances: %+v", c.Status("newest").Instances)
	}
}
