package scheduler

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler/cellreport"
)

// wantSource checks which source a line from cell b gets.
func (r *reportRig) wantSource(name string, stream app.Stream, claimed, want string) {
	r.t.Helper()
	lines := []app.LogLine{{App: name, Index: -1, Stream: stream, Source: claimed, Text: "hello"}}
	r.CheckLogs("b", lines)
	if got := lines[0]; got != (app.LogLine{App: name, Stream: stream, Source: want, Text: "hello"}) {
		r.t.Errorf("got %+v, want the source %s", got, want)
	}
}

func (r *reportRig) endCatchUp() { r.checksOf("b").firstLogAt = time.Now().Add(-lateReportTime) }

func TestLogLinesOfOtherCellsAppsAreMarked(t *testing.T) {
	r := newReportRig(t)
	r.endCatchUp()
	for _, name := range []string{"web", "job", "removed"} {
		r.wantSource(name, app.Stdout, app.SourceApp, app.SourceApp)
	}
	r.wantSource("db.bank", app.Platform, app.SourceRouter, app.SourceRouter)
	r.wantSource("db.bank", app.Platform, app.SourceLog, app.SourceLog)
	r.wantSource(app.DebugLogApp, app.Platform, "a", "b")
	if got := r.warnings(); len(got) > 0 {
		t.Errorf("got warnings: %v", got)
	}

	for _, source := range []string{app.SourceApp, app.SourceCell, app.SourceRouter, app.SourceLog} {
		r.wantSource("db.bank", app.Stdout, source, app.SourceUnverified)
	}
	if got := r.warnings(); len(got) != 1 || got[0].Cell != "b" {
		t.Errorf("got %v, want one warning about b", got)
	}
}

func TestLateLogLinesAreBelieved(t *testing.T) {
	r := newReportRig(t)
	r.endCatchUp()
	web := r.apps["web"]
	web.Instances = 1
	r.must(r.write(app.StoreChange{PutApps: []app.App{web}, DeletePlacements: []string{"web-1"}}))
	r.send(r.honest("b"))
	r.wantSource("web", app.Stdout, app.SourceApp, app.SourceApp)

	r.restart()
	r.wantSource("web", app.Stdout, app.SourceApp, app.SourceApp)
	r.endCatchUp()
	r.wantSource("web", app.Stdout, app.SourceApp, app.SourceUnverified)
}

func TestInventedVolumesAreLimited(t *testing.T) {
	r := newReportRig(t)
	invent := func(image *app.VolumeImage) app.ReportedVolume {
		id := app.NewGUID()
		return app.ReportedVolume{ID: id, VolumeKey: app.VolumeKey{App: "x", Name: id}, Image: image}
	}
	for i := range cellreport.MaxFoundVolumes - 2 {
		id := fmt.Sprint("earlier-", i)
		v := app.StoredVolume{ID: id, VolumeKey: app.VolumeKey{App: "x", Name: id}, Cell: "b", Provisioned: true}
		r.volumes.Apply(app.StoreChange{PutVolumes: []app.StoredVolume{v}})
	}

	for _, step := range []struct {
		cell  string
		image *app.VolumeImage
		want  int
	}{
		{"b", nil, 2},
		{"b", nil, 0},
		{"b", &app.VolumeImage{Snapshots: []app.Snapshot{{Name: "s"}}}, 0},
		{"a", nil, 3},
	} {
		before := len(maps.Collect(r.volumes.All()))
		report := r.honest(step.cell)
		report.Volumes = append(report.Volumes, invent(step.image), invent(step.image), invent(step.image))
		r.must(r.Report(report))
		_, err := r.Volumes().Reconcile()
		r.must(err)
		if got := len(maps.Collect(r.volumes.All())) - before; got != step.want {
			t.Errorf("%+v: got %d new records", step, got)
		}
	}

	if got := r.warnings(); len(got) == 0 || got[0].Cell != "b" {
		t.Errorf("got %v, want a warning about b", got)
	}
}

func TestEachLogLineOfABatchIsChecked(t *testing.T) {
	r := newReportRig(t)
	r.endCatchUp()
	var lines []app.LogLine
	for _, name := range []string{"db.bank", "web", "web", "db.bank", "db.bank", "job", "web"} {
		lines = append(lines, app.LogLine{App: name, Stream: app.Stdout, Source: app.SourceApp})
	}

	r.CheckLogs("b", lines)
	for i, l := range lines {
		if isMarked := l.Source == app.SourceUnverified; isMarked != (l.App == "db.bank") {
			t.Errorf("line %d of %s has the source %s", i, l.App, l.Source)
		}
	}
}
