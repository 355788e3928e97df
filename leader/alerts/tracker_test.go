package alerts

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
)

// A story runs a tracker with one receiver, a second at a time.
type story struct {
	*tracker
	now              time.Time
	stored           map[string][]byte
	silenced, broken bool
	sent             []string // + or -, and the IDs
}

func newStory() *story {
	start := time.Unix(1_800_000_000, 0)
	return &story{tracker: newTracker(start, 0), now: start, stored: map[string][]byte{}}
}

func wrong(id string) alertrules.Condition {
	return alertrules.Condition{Alert: app.Alert{ID: id}, Hold: 20 * time.Second}
}

func (s *story) pass(seconds int, all ...alertrules.Condition) {
	wants := func(a app.Alert) bool { return !s.silenced && a.PartOf == "" }
	for range seconds {
		s.now = s.now.Add(time.Second)
		s.update(s.now, all, false, func(a app.Alert) []string { return map[bool][]string{true: {"r"}}[wants(a)] })
		for due := s.due("r", wants); len(due) > 0 && !s.broken; due = s.due("r", wants) {
			text := map[bool]string{false: "+", true: "-"}[due[0].over]
			for _, n := range due {
				text += n.Alert.ID
			}
			s.sent = append(s.sent, text)
			s.delivered("r", due)
		}

		for key := range s.changed {
			delete(s.stored, key)
			if s.records[key] != nil {
				s.stored[key], _ = json.Marshal(s.records[key])
			}
		}
		clear(s.changed)
	}
}

func (s *story) failOver() {
	s.tracker = newTracker(s.now, 0)
	s.load(s.stored)
}

func TestMessages(t *testing.T) {
	a := wrong("a")
	doubt := wrong("a")
	part := wrong("b")
	doubt.Doubtful = true
	part.PartOf = "a"
	part.Hold = 0

	failed := func(s *story, commit string) alertrules.Condition {
		return alertrules.Condition{Alert: app.Alert{ID: "a", Expires: s.now.Add(time.Minute)}, Occurrence: commit}
	}
	for name, c := range map[string]struct {
		tell func(s *story)
		want string
	}{
		"brief":               {func(s *story) { s.pass(19, a); s.pass(1); s.pass(19, a) }, ""},
		"lasting":             {func(s *story) { s.pass(600, a) }, "+a -a"},
		"with gaps":           {func(s *story) { s.pass(30, a); s.pass(10); s.pass(1, a); s.pass(10); s.pass(30, a) }, "+a -a"},
		"only doubtful":       {func(s *story) { s.pass(600, doubt) }, ""},
		"doubtful in between": {func(s *story) { s.pass(30, a); s.pass(600, doubt); s.pass(30, a) }, "+a -a"},
		"flapping": {func(s *story) {
			for range 20 {
				s.pass(25, a)
				s.pass(40)
			}
		}, "+a -a +a -a +a -a"},
		"failover while open":     {func(s *story) { s.pass(30, a); s.failOver(); s.pass(25); s.pass(30, a) }, "+a -a"},
		"over during a failover":  {func(s *story) { s.pass(30, a); s.failOver() }, "+a -a"},
		"receiver down meanwhile": {func(s *story) { s.broken = true; s.pass(30, a); s.pass(30); s.failOver(); s.broken = false }, "+a -a"},
		"receiver down for days": {func(s *story) {
			s.broken = true
			s.pass(30, a)
			s.now = s.now.Add(48 * time.Hour)
			s.pass(1)
			s.broken = false
		}, ""},
		"silenced throughout":     {func(s *story) { s.silenced = true; s.pass(30, a); s.pass(30); s.silenced = false }, ""},
		"outlasts a silence":      {func(s *story) { s.silenced = true; s.pass(30, a); s.silenced = false; s.pass(1, a) }, "+a -a"},
		"silenced after it began": {func(s *story) { s.pass(30, a); s.silenced = true }, "+a -a"},
		"part of another":         {func(s *story) { s.pass(30, a, part); s.pass(60, wrong("b")) }, "+a -a"},
		"repaired":                {func(s *story) { s.pass(5, failed(s, "1")) }, "+a -a"},
		"fails again":             {func(s *story) { s.pass(5, failed(s, "1")); s.pass(5, failed(s, "2")) }, "+a +a -a"},
		"expires":                 {func(s *story) { s.pass(59, failed(s, "1")) }, "+a"},
		"many at once": {func(s *story) {
			s.pass(30, a, wrong("b"), wrong("c"), wrong("d"), wrong("e"), wrong("f"))
		}, "+abcdef -abcdef"},
	} {
		s := newStory()
		c.tell(s)
		s.pass(600)
		if strings.Join(s.sent, " ") != c.want || len(s.stored) > 0 {
			t.Errorf("%s: sent %q, want %q; %d records are left", name, s.sent, c.want, len(s.stored))
		}
	}
}

func TestTexts(t *testing.T) {
	s := newStory()
	set := &Set{}
	down := alertrules.Condition{Alert: app.Alert{ID: "a", Summary: "web is down", Cause: "no room", Command: "ltc explain web"}}
	s.pass(1, down)
	down.Summary = "web is in a crash loop"
	s.pass(1, down)

	for _, r := range s.records {
		if m := set.message([]notice{{r, true}}); m.Title != "Resolved: web is down" {
			t.Errorf("the all-clear is %q", m.Title)
		}
		if m := set.message(slices.Repeat([]notice{{r, false}}, 6)); strings.Count(m.Text, "no room\n  Run: ltc explain web") != 6 {
			t.Errorf("the message about several is %q", m.Text)
		}
	}
}

func TestEveryAlertHasOneAllClear(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := newStory()
		for range 30 {
			s.broken = r.IntN(3) == 0
			s.silenced = r.IntN(5) == 0
			if r.IntN(5) == 0 {
				s.failOver()
			}
			s.pass(r.IntN(80), slices.DeleteFunc([]alertrules.Condition{wrong("a"), wrong("b")}, func(alertrules.Condition) bool {
				return r.IntN(2) == 0
			})...)
		}

		s.broken = false
		s.pass(600)
		for _, id := range []string{"a", "b"} {
			got := slices.DeleteFunc(slices.Clone(s.sent), func(m string) bool { return m[1:] != id })
			if strings.Join(got, "") != strings.Repeat(fmt.Sprintf("+%s-%[1]s", id), len(got)/2) {
				t.Fatalf("seed %d: sent %q", seed, s.sent)
			}
		}
	}
}
