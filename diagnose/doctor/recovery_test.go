package doctor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestRecoveryFindings(t *testing.T) {
	type databases = map[string]app.Database
	hour := func(h int) time.Time { return time.Date(2027, 1, 5, h, 0, 0, 0, time.UTC) }
	on := func(windows ...app.TimeRange) app.Database {
		return app.Database{CanRecover: true, Recovery: &app.Recovery{Windows: windows}}
	}
	off := app.Database{CanRecover: true}
	many := databases{}
	for i := range 12 {
		many[fmt.Sprintf("db%02d", i)] = on(app.TimeRange{From: hour(i)})
	}

	for name, tt := range map[string]struct {
		databases databases
		want      []string // the start of each finding's message and fix
	}{
		"another engine": {databases{"cache": {}}, nil},
		"a fork":         {databases{"db.staging": off}, nil},
		"new":            {databases{"db": on()}, []string{"db can be restored once its first base backup is complete"}},
		"running": {
			databases{"db": on(app.TimeRange{From: hour(1)})}, []string{"db can be restored from 2027-01-05T02:00:00+01:00 to now → "},
		},
		"stopped, with a gap": {
			databases{"db": on(app.TimeRange{From: hour(1), Until: hour(2)}, app.TimeRange{From: hour(3), Until: hour(4)})},
			[]string{"db can be restored from 2027-01-05T02:00:00+01:00 to 2027-01-05T05:00:00+01:00, except in 1 gap → "},
		},
		"off": {databases{"b": off, "a.shop": off}, []string{"it's off for a.shop, b → ltc database recovery a.shop on"}},
		"many": {many, []string{
			"db11 can", "db10 can", "db09 can", "db08 can", "db07 can",
			"at least as much history is kept of db06, db05, db04, db03, db02 and 2 more → ltc database show db06",
		}},
	} {
		in := doctor.ClusterInput{Program: "ltc", Now: hour(20).In(time.FixedZone("", 3600)), Databases: tt.databases}
		in.Projects = []app.Project{{Name: "staging", Fork: &app.Fork{}}}

		got := slices.DeleteFunc(doctor.Cluster(in), func(f app.Finding) bool { return f.Check != "point-in-time recovery" })
		says := func(f app.Finding, want string) bool {
			isWell := strings.Contains(f.Message, " to now") || strings.HasPrefix(f.Message, "at least")
			return (f.State == app.FindingOK) == isWell && f.Rule == "" && strings.HasPrefix(f.Message+" → "+f.Fix, want)
		}
		if !slices.EqualFunc(got, tt.want, says) {
			t.Errorf("%s: got %+v, want %q", name, got, tt.want)
		}
	}
}
