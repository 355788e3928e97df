package alertrules_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
	"lattice/diagnose/doctor"
	"lattice/diagnose/explain"
)

func TestOnlyExplainTellsOfABrokenFork(t *testing.T) {
	now := time.Now()
	in := alertrules.Input{
		Now:   now,
		Cells: []app.Cell{{ID: "a", State: app.CellAlive}},
		Apps: []app.Status{{
			App:       app.App{Name: "web.staging", Spec: app.Spec{Image: "web"}, Scale: app.Scale{Instances: 1}},
			Instances: []app.Instance{{App: "web.staging", Cell: "a", State: app.Crashed, Crashes: 9, Reason: "exit code 1"}},
		}},
		Volumes:  []app.VolumeStatus{{Problem: "it's damaged"}},
		Releases: []app.Release{{Project: "staging", State: app.ReleaseFailed, EndedAt: now}},
		Problems: []app.Problem{{What: "can't run a hook of staging", Apps: []string{"db.staging"}}, {What: "fails", Project: "staging"}},
	}
	in.Apps[0].App.CreatedAt = now.Add(-time.Hour)
	in.Volumes[0].VolumeKey = app.VolumeKey{Project: "staging", Name: "data"}

	for _, fork := range []*app.Fork{{Parent: "shop"}, nil} {
		projects := []app.Project{{Name: "staging", Fork: fork, Egress: &app.Egress{}}}
		in.Forks = doctor.ForksAmong(projects)
		if alerts := alertrules.Detect(in); (len(alerts) == 0) != (fork != nil) {
			t.Errorf("fork %v: got the alerts %+v", fork, alerts)
		}

		cluster := doctor.ClusterInput{Now: now, Cells: in.Cells, Apps: in.Apps, Volumes: in.Volumes, Problems: in.Problems, Projects: projects}
		if found := fmt.Sprint(doctor.Cluster(cluster), doctor.Losses(cluster)); strings.Contains(found, "staging") != (fork == nil) {
			t.Errorf("fork %v: got the findings %s", fork, found)
		}

		e := explain.App(explain.Input{Program: "ltc", Now: now, Project: projects[0]}, in.Apps[0], explain.AnyInstance)
		if e.Healthy || strings.Contains(fmt.Sprint(e), "ltc fork update staging --allow") != (fork != nil) {
			t.Errorf("fork %v: got the explanation %+v", fork, e)
		}
	}
}
