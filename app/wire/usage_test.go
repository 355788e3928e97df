package wire_test

import (
	"encoding/json"
	"math"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

func TestReportInterval(t *testing.T) {
	for cells, want := range map[int]time.Duration{
		0: 10 * time.Second, 399: 10 * time.Second, 400: 20 * time.Second, 1000: 30 * time.Second, 9000: 30 * time.Second,
	} {
		if got := wire.ReportInterval(cells); got != want {
			t.Errorf("ReportInterval(%d) = %v, want %v", cells, got, want)
		}
	}
}

func TestUsageListRoundTrip(t *testing.T) {
	want := wire.UsageList{{MemoryBytes: 1 << 40, CPUPercent: 12.5, DiskBytes: 3}, {}}
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got wire.UsageList
	if err := json.Unmarshal(text, &got); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

// Whatever usage a cell sends, the brain can show it as JSON.
func FuzzUsageList(f *testing.F) {
	f.Add([]byte("AAAA"))
	for _, cpu := range []float64{1, math.NaN(), math.Inf(1)} {
		text, _ := wire.UsageList{{CPUPercent: cpu}}.MarshalText()
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		var l wire.UsageList
		if l.UnmarshalText(text) != nil {
			return
		}
		if _, err := json.Marshal([]app.InstanceUsage(l)); err != nil {
			t.Error(err)
		}
	})
}
