package doctor_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestOnlyTestedConnectionsCount(t *testing.T) {
	for _, tt := range []struct {
		b     doctor.CellConnections
		state app.FindingState
		says  string
	}{
		{doctor.CellConnections{}, app.FindingOK, "connects all cells"},
		{doctor.CellConnections{Err: errors.New("no such session")}, app.FindingUnknown, "wasn't tested on b"},
		{doctor.CellConnections{ConnectionCheck: app.ConnectionCheck{Unreached: []string{"a"}}}, app.FindingWarning, "from b to a"},
		{doctor.CellConnections{ConnectionCheck: app.ConnectionCheck{LocalFails: true}}, app.FindingBroken, "can't connect to each other"},
		{doctor.CellConnections{ConnectionCheck: app.ConnectionCheck{NamesFail: true}}, app.FindingBroken, "name server"},
	} {
		tt.b.Cell = "b"
		got := doctor.Connections{{Cell: "a"}, tt.b}.Findings()
		if len(got) != 1 || got[0].State != tt.state || !strings.Contains(got[0].Message, tt.says) {
			t.Errorf("%+v: got %+v, want %s: %s", tt.b, got, tt.state, tt.says)
		}
	}
}
