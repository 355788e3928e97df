package fork

import (
	"reflect"
	"testing"
	"time"

	"lattice/app"
)

func TestRevived(t *testing.T) {
	now := time.Date(2026, 12, 24, 3, 30, 0, 0, time.UTC)
	days := func(n int) time.Time { return now.AddDate(0, 0, n) }
	mail := &app.Egress{Allow: []app.EgressRule{{To: "192.0.2.7"}}}
	devFork := func(id string) []app.Project {
		return []app.Project{{Fork: &app.Fork{Parent: "shop", DeveloperID: id}}}
	}

	for name, tt := range map[string]struct {
		was, want   app.Fork
		parentLimit *app.Egress
		others      []app.Project
		differences int
	}{
		"without an end":        {was: app.Fork{FixedExpiry: true}, want: app.Fork{FixedExpiry: true}},
		"unused for a week":     {was: app.Fork{ExpiresAt: days(-1)}, want: app.Fork{ExpiresAt: days(7)}},
		"before its end":        {was: app.Fork{ExpiresAt: days(2), FixedExpiry: true}, want: app.Fork{ExpiresAt: days(2), FixedExpiry: true}},
		"after its end":         {was: app.Fork{ExpiresAt: days(-1), FixedExpiry: true}, want: app.Fork{ExpiresAt: days(7)}, differences: 1},
		"with an error":         {was: app.Fork{Error: "its apps didn't start"}},
		"a dev fork":            {was: app.Fork{DeveloperID: "1"}, want: app.Fork{DeveloperID: "1"}, others: devFork("2")},
		"a replaced dev fork":   {was: app.Fork{DeveloperID: "1"}, others: devFork("1"), differences: 1},
		"of a stricter parent":  {parentLimit: &app.Egress{}, differences: 1},
		"of an unchanged limit": {parentLimit: mail},
	} {
		tt.was.Parent = "shop"
		tt.want.Parent = "shop"
		tt.want.State = app.ForkCreating
		was := app.Project{Name: "qa", Egress: mail, Fork: &tt.was}

		got, differences := Revived(was, app.Project{Name: "shop", Egress: tt.parentLimit}, tt.others, now)
		if !reflect.DeepEqual(*got.Fork, tt.want) || len(differences) != tt.differences {
			t.Errorf("%s: got %+v and %q", name, *got.Fork, differences)
		}
		if mayConnect := tt.parentLimit == nil || tt.parentLimit == mail; (len(got.Egress.Allow) == 1) != mayConnect {
			t.Errorf("%s: it may connect to %v", name, got.Egress.Allow)
		}
	}
}
