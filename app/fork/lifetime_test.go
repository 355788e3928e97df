package fork

import (
	"math/rand/v2"
	"testing"
	"time"

	"lattice/app"
)

const day = 24 * time.Hour

var newYear = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func TestNextExpiry(t *testing.T) {
	for about, c := range map[string]struct {
		fork             app.Fork
		left, idle, want time.Duration
	}{
		"used just now":           {left: day, want: 7 * day},
		"used yesterday":          {left: day, idle: day, want: 6 * day},
		"not worth a write":       {left: 7*day - time.Minute, want: 7*day - time.Minute},
		"due, and hardly renewed": {left: -time.Second, idle: 7*day - time.Minute, want: time.Minute},
		"never shortened":         {left: 30 * day, want: 30 * day},
		"chosen by a user":        {fork: app.Fork{FixedExpiry: true}, left: day, want: day},
		"a failed rehearsal":      {fork: app.Fork{Purpose: app.ForkRehearsal}, left: time.Hour, want: day},
	} {
		c.fork.ExpiresAt = newYear.Add(c.left)
		if got := NextExpiry(&c.fork, newYear.Add(-c.idle), newYear).Sub(newYear); got != c.want {
			t.Errorf("%s: got %v, want %v", about, got, c.want)
		}
	}

	if got := NextExpiry(&app.Fork{}, newYear, newYear); !got.IsZero() {
		t.Errorf("a fork that never expired does so at %v", got)
	}
}

func TestAForkLastsItsLifetimeAfterAnyUse(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := &app.Fork{ExpiresAt: newYear.Add(app.DefaultForkTTL)}
		now, usedAt := newYear, newYear
		for !IsExpired(f, now, day) {
			now = now.Add(time.Duration(random.Int64N(int64(time.Hour))))
			if random.IntN(200) == 0 {
				usedAt = now
			}
			f.ExpiresAt = NextExpiry(f, usedAt, now)
		}

		if idle := now.Sub(usedAt); idle < app.DefaultForkTTL || idle > app.DefaultForkTTL+time.Hour {
			t.Errorf("seed %d: it has expired %v after its last use", seed, idle)
		}
	}
}

func TestANewLeaderWaitsForTheLastUse(t *testing.T) {
	f := &app.Fork{ExpiresAt: newYear}
	if IsExpired(f, newYear.Add(day), time.Second) || !IsExpired(f, newYear.Add(day), time.Hour) {
		t.Error("it should expire once the cells have reported, and no earlier")
	}
}

func TestLastUse(t *testing.T) {
	usedBy := func(by string, ago time.Duration) app.Instance {
		return app.Instance{State: app.Running, Sleep: &app.SleepStatus{UsedBy: by, UsedAt: newYear.Add(-ago)}}
	}
	crashing := usedBy(app.UseThroughRouter, day)
	crashing.Crashes = 3

	for about, c := range map[string]struct {
		instance    app.Instance
		neverSleeps bool
		want        time.Duration
	}{
		"a visit":               {instance: usedBy(app.UseThroughRouter, day), want: day},
		"a session":             {instance: usedBy(app.UseBySession, day), want: day},
		"a later deploy":        {instance: usedBy(app.UseBySession, 6*day), want: 5 * day},
		"only a start":          {instance: usedBy("", day), want: 5 * day},
		"another container":     {instance: usedBy("a connection from web.staging", day), want: 5 * day},
		"a restart":             {instance: crashing, want: 5 * day},
		"a clock that is ahead": {instance: usedBy(app.UseBySession, -day)},
		"nothing watches it":    {instance: app.Instance{State: app.Running}, neverSleeps: true},
		"stopped":               {neverSleeps: true, want: 5 * day},
	} {
		p := stagingOfShop()
		if !c.neverSleeps {
			p.SleepAfter = app.Duration(time.Minute)
		}
		apps := []app.Status{{Instances: []app.Instance{c.instance}}}
		if got := newYear.Sub(LastUse(p, apps, []app.Release{{CreatedAt: newYear.Add(-5 * day)}}, newYear)); got != c.want {
			t.Errorf("%s: got %v ago, want %v", about, got, c.want)
		}
	}
}
