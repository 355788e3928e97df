package backoff

import (
	"slices"
	"testing"
	"time"
)

func TestThrottle(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name           string
		interval, took time.Duration
		want           []int64 // pauses in ms
	}{
		{"quick rounds", 0, 5 * ms, []int64{0, 0, 10, 20, 20}},
		{"slow rounds", 0, 100 * ms, []int64{350, 400, 400}},
		{"a stall", 0, time.Minute, []int64{1000, 1000}},
		{"an interval", 30 * ms, 0, []int64{0, 10, 30, 30}},
	} {
		throttle := Throttle{Interval: tt.interval, Longest: time.Second}
		now := time.Now()
		for _, when := range []string{"at first", "after a quiet period"} {
			var got []int64
			for range tt.want {
				pause := throttle.pause(now, now.Add(tt.took))
				got = append(got, pause.Milliseconds())
				now = now.Add(tt.took + pause)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s, %s: got %v, want %v", tt.name, when, got, tt.want)
			}
			now = now.Add(throttleBurst)
		}
	}
}
