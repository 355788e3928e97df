package clustertest_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
	"lattice/test/clustertest"
)

// It runs alone: with the race detector, 16 MiB of JSON take so much CPU time that the nodes of
// other tests would suspect each other.
func TestBodyLimits(t *testing.T) { clustertest.Virtual(t, testBodyLimits) }

func testBodyLimits(t *testing.T) {
	c := clustertest.New(t)
	cell, _ := enroll(t, c, "a")
	_, err := c.CreateApp(t.Context(), app.App{
		Name: "web", Spec: app.Spec{Image: clustertest.Image, Env: map[string]string{"BIG": strings.Repeat("x", 1<<20)}},
	})
	if !errors.Is(err, api.ErrTooLarge) {
		t.Errorf("an app of 1 MiB: got %v", err)
	}

	report := wire.CellReport{Cell: "a", Instances: []app.Instance{{Reason: strings.Repeat("x", 1<<20)}}}
	if err := cell.SendReport(t.Context(), report); errors.Is(err, api.ErrTooLarge) {
		t.Errorf("a report of 1 MiB: got %v", err)
	}

	report.Instances[0].Reason = strings.Repeat("x", 16<<20)
	if err := cell.SendReport(t.Context(), report); !errors.Is(err, api.ErrTooLarge) {
		t.Errorf("a report of 16 MiB: got %v", err)
	}
}
