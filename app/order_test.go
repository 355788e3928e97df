package app_test

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestOrderSignals(t *testing.T) {
	for signal, want := range map[string]string{
		"": "SIGKILL", "9": "SIGKILL", "kill": "SIGKILL", "hup": "SIGHUP", "SIGusr1": "SIGUSR1", "15": "15", "STOP": "SIGSTOP",
		"RTMIN+3": "SIGRTMIN+3", "0": "", "65": "", "SIG": "", "SIG15": "", "nosuch": "", "-1": "",
	} {
		o := app.Order{Action: app.OrderKill, Signal: signal}
		got := app.App{}
		if o.Validate() == nil {
			got = got.WithOrder(o, time.Now())
		}
		if got.Orders.Signal != want || got.Stopped != (want == "SIGKILL") {
			t.Errorf("%q: got %q, stopped %v, want %q", signal, got.Orders.Signal, got.Stopped, want)
		}
	}
}

func TestOrderNumbersIncreaseWhenTheClockGoesBack(t *testing.T) {
	now := time.Now()
	first := app.App{}.WithOrder(app.Order{Action: app.OrderStop}, now)
	second := first.WithOrder(app.Order{Action: app.OrderStart}, now.Add(-time.Hour))
	if second.Orders.Start <= first.Orders.Last || second.Stopped {
		t.Errorf("got %+v after %+v", second.AppStatus, first.AppStatus)
	}
}

func TestDetachedVolumesHaveValidKeys(t *testing.T) {
	for _, name := range []string{"db", "db.shop", strings.Repeat("x", app.MaxNameBytes) + ".shop"} {
		v := app.StoredVolume{ID: app.NewGUID(), VolumeKey: app.VolumeKey{App: name, Name: app.PathVolume("/data")}}
		if got := v.Detached(); !got.IsValid() || got.App == name || app.ProjectOf(got.App) != app.ProjectOf(name) {
			t.Errorf("%s: got %s", name, got.VolumeKey)
		}
	}
}
