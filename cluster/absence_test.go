package cluster

import (
	"strings"
	"testing"
	"time"
)

// replay returns how long after gossip gave up a node is dead, and when its machine is lost; -1 means never.
// machine returns its answer at each time.
func replay(a absence, f flaps, machine func(time.Duration) answer) (dead, lost time.Duration) {
	dead, lost = -1, -1
	for d := time.Duration(0); d < 10*time.Minute && lost < 0; d += judgeInterval {
		now := a.gone.Add(d)
		if is := machine(d); is != silent {
			a.last = is
			a.answered = now
		}

		a.judge(f, 30*time.Second, now)
		if a.dead && dead < 0 {
			dead = d
		}
		if a.lost {
			lost = d
		}
	}

	return dead, lost
}

func TestWhenANodeIsDead(t *testing.T) {
	const (
		s     = time.Second
		ms    = time.Millisecond
		never = -1
	)
	now := time.Now()
	returned := func(is answer, n int, ago time.Duration) flaps {
		f := flaps{}
		for range n {
			f[is] = append(f[is], now.Add(-ago))
		}
		return f
	}
	for _, test := range []struct {
		name         string
		left         bool
		flaps        flaps
		first, later answer // it changes after 10 s
		dead, lost   time.Duration
	}{
		{"off", false, nil, silent, silent, 500 * ms, 500 * ms},
		{"killed", false, nil, refused, refused, 500 * ms, never},
		{"killed, then off", false, nil, refused, silent, 500 * ms, 13 * s},
		{"stalled", false, nil, accepted, accepted, 60 * s, never},
		{"stalled, then killed", false, nil, accepted, refused, 10 * s, never},
		{"stalled, then off", false, nil, accepted, silent, 13 * s, 13 * s},
		{"stopped", true, nil, refused, refused, 30 * s, never},
		{"shut down", true, nil, silent, silent, 30 * s, 30 * s},
		{"stalled for the second time", false, returned(accepted, 1, s), accepted, accepted, 60 * s, never},
		{"stalled for the third time", false, returned(accepted, 2, s), accepted, accepted, 120 * s, never},
		{"stalls all the time", false, returned(accepted, 30, s), accepted, accepted, 240 * s, never},
		{"used to stall", false, returned(accepted, 30, flapWindow), accepted, accepted, 60 * s, never},
		{"off after many stalls", false, returned(accepted, 30, s), silent, silent, 500 * ms, 500 * ms},
		{"unplugged for the third time", false, returned(silent, 2, s), silent, silent, 15 * s, 15 * s},
		{"has a loose cable", false, returned(silent, 30, s), silent, silent, 60 * s, 60 * s},
		{"killed, with a loose cable", false, returned(silent, 30, s), refused, refused, 500 * ms, never},
	} {
		dead, lost := replay(absence{gone: now, left: test.left}, test.flaps, func(d time.Duration) answer {
			if d < 10*s {
				return test.first
			}
			return test.later
		})
		if dead != test.dead || lost != test.lost {
			t.Errorf("%s: dead after %v and lost after %v, want %v and %v", test.name, dead, lost, test.dead, test.lost)
		}
	}
}

func TestOwnStallsDontCount(t *testing.T) {
	now := time.Now()
	for _, a := range []absence{{gone: now}, {gone: now, left: true}, {gone: now, last: accepted, answered: now}} {
		a.skip(time.Hour)
		a.judge(nil, 30*time.Second, now.Add(time.Hour+judgeInterval))
		if a.dead {
			t.Errorf("%+v is dead before it had a chance to answer", a)
		}
	}
}

func TestFlapsAreReported(t *testing.T) {
	for _, test := range []struct {
		name string
		is   answer
		left bool
		away time.Duration
		want string // the new grace after each return
	}{
		{"stalls", accepted, false, 5 * time.Second, "- 2m0s 4m0s - - -"},
		{"loose cable", silent, false, 5 * time.Second, "- 15s 30s 1m0s - -"},
		{"crashes", refused, false, 5 * time.Second, "- - - - - -"},
		{"restarts", silent, true, 5 * time.Second, "- - - - - -"},
		{"refutes at once", accepted, false, judgeInterval, "- - - - - -"},
	} {
		f := flaps{}
		now := time.Now()
		var got []string
		for range 6 {
			a := &absence{gone: now, left: test.left, last: test.is, answered: now.Add(test.away)}
			a.judge(f, time.Minute, now.Add(test.away))
			now = now.Add(time.Minute)
			e, more := f.add(a, now)
			if !more {
				e.Message = "-"
			}
			got = append(got, e.Message[strings.LastIndex(e.Message, " ")+1:])
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %v, want %s", test.name, got, test.want)
		}
	}
}
