package logs_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"lattice/app"
	"lattice/logs"
	"lattice/logs/logstest"
)

func TestCellCannotHideLinesOfAnother(t *testing.T) {
	for _, steps := range []string{
		"send lie send",
		"lie send send",
		"send restart lie send restart send",
		"send lie restart send",
	} {
		for _, liarsApp := range []string{"web", "other"} {
			t.Run(steps+" as "+liarsApp, func(t *testing.T) {
				var s *logs.Store
				var err error
				var written uint64
				dir := t.TempDir()

				for step := range strings.FieldsSeq("restart " + steps) {
					switch step {
					case "restart":
						s, err = logs.Open(dir, logs.Retention{}, slog.New(slog.DiscardHandler))
					case "lie":
						err = s.AppendFrom("liar", []app.LogLine{{App: liarsApp, GUID: "g", Seq: 1 << 60, Stream: app.Platform, Source: app.SourceLog}})
					case "send":
						written += 2
						err = s.AppendFrom("honest", lines("g", s.CursorsOf("honest", []string{"g"})["g"]+1, written))
					}
					if err != nil {
						t.Fatal(err)
					}
				}

				got := texts(logstest.All(t, s, "web"))
				for _, l := range lines("g", 1, written) {
					if !strings.Contains(got, l.Text) {
						t.Errorf("%s is missing from %s", l.Text, got)
					}
				}
			})
		}
	}
}

func TestCellCannotNameCursorOfAnother(t *testing.T) {
	if err := logstest.Open(t).AppendFrom("liar", lines("g@honest", 1, 1)); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
}
