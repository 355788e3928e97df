package api_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/wire"
)

// A cell sends only the usage of its instances while nothing else changes, unless the brain
// refuses that.
func TestUsageReports(t *testing.T) {
	got := make(chan string, 2)
	b := start(t, &fakeBackend{report: func(r wire.CellReport) error {
		got <- fmt.Sprint(len(r.Instances), r.Usage)
		if len(r.Usage) > 0 && r.Usage[0].MemoryBytes == 4 {
			return app.ErrConflict
		}
		return nil
	}})

	for _, step := range []struct {
		in   app.Instance
		want string
	}{
		{app.Instance{Cell: "c", MemoryBytes: 1}, "1 []"},
		{app.Instance{Cell: "c", MemoryBytes: 2}, "0 [{2 0 0}]"},
		{app.Instance{Cell: "c", MemoryBytes: 3, Unready: true}, "1 []"},
		{app.Instance{Cell: "c", MemoryBytes: 4, Unready: true}, "0 [{4 0 0}], 1 []"},
	} {
		err := b.cell.SendReport(t.Context(), wire.CellReport{Cell: "c", Instances: []app.Instance{step.in}})
		var sent []string
		for len(got) > 0 {
			sent = append(sent, <-got)
		}
		if err != nil || strings.Join(sent, ", ") != step.want {
			t.Errorf("report %d: sent %q, %v, want %s", step.in.MemoryBytes, sent, err, step.want)
		}
	}
}
