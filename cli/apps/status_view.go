package apps

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/human"
	"lattice/cli/cmdutil"
)

// A statusView prints the status of an app.
type statusView struct {
	detailed bool
	env      bool // show the values of environment variables
}

func (v statusView) write(w *cmdutil.Screen, s app.Status, now time.Time) {
	v.header(w, s, now)
	io.WriteString(w, "\n")
	switch {
	case len(s.Instances) == 0:
		io.WriteString(w, "No instances.\n")
	case v.detailed:
		for i, in := range s.Instances {
			if i > 0 {
				io.WriteString(w, "\n")
			}
			cmdutil.WriteInstance(w, in, now)
		}
	default:
		cmdutil.InstanceTable(s.Instances, now).Write(w)
	}
}

// header prints the app's settings.
func (v statusView) header(w *cmdutil.Screen, s app.Status, now time.Time) {
	a := s.App
	fmt.Fprintln(w, w.Paint(cmdutil.Bold, a.Name))
	var t cmdutil.Table
	for _, setting := range appdiff.Settings(s) {
		switch setting.Label {
		case "Instances":
			t.Row("", setting.Label, instancesLine(s))
			if a.Revision > 1 || a.Rollout != nil {
				t.Row("", "Revision", a.Revision)
			}
			if a.Rollout != nil {
				t.Row("", "Change", rolloutField(s, now))
			}
		case "Routes", "TCP routes", "UDP routes":
			addLines(&t, setting.Label, setting.Lines, cmdutil.Cyan)
		case "Privileged":
			addLines(&t, setting.Label, setting.Lines, cmdutil.Yellow)
		default:
			addLines(&t, strings.TrimSuffix(setting.Label, " check"), setting.Lines, cmdutil.Plain) // keeps the column narrow
		}
	}

	addLines(&t, "Env", v.envLines(a), cmdutil.Plain)
	if !a.CreatedAt.IsZero() {
		t.Row("", "Created", a.CreatedAt.Local().Format(time.DateTime))
	}
	t.Write(w)
}

// instancesLine says how many instances run, and how many will.
func instancesLine(s app.Status) cmdutil.Field {
	a := s.App
	up := instancesField(s, " running")
	switch {
	case a.Stopped:
		up.Text += fmt.Sprintf(", %d when started", a.Instances)
	case a.DisabledBy != "":
		up.Text += fmt.Sprintf(", %d when %s is enabled again", a.Instances, a.DisabledBy)
	}

	if a.Global {
		up.Text += ", one on each cell"
	}
	return up
}

// rolloutField describes the progress of the last rollout.
func rolloutField(s app.Status, now time.Time) cmdutil.Field {
	r := s.App.Rollout
	text := fmt.Sprintf("%s: revision %d → %d", r.State, r.From, r.To)
	switch r.State {
	case app.RolloutRunning:
		text += fmt.Sprintf(" (%s), %d of %d updated", strategyText(s.App), s.RunningRevision(r.To), s.App.DesiredInstances())
		if !r.StartedAt.IsZero() {
			text += " in " + human.Age(now.Sub(r.StartedAt))
		}
		return cmdutil.Styled(text, cmdutil.Yellow)
	case app.RolloutPaused:
		return cmdutil.Styled(text+", the canary is waiting for 'update --promote' or 'rollback'", cmdutil.Yellow)
	case app.RolloutFailed:
		return cmdutil.Styled(fmt.Sprintf("%s, rolled back to %d: %s", text, s.App.Revision, s.App.FailureText()), cmdutil.Red)
	}

	if !r.EndedAt.IsZero() {
		text += ", " + r.EndedAt.Local().Format(time.DateTime)
	}
	return cmdutil.Styled(text, cmdutil.Plain)
}

// addLines adds one row per line. Only the first has the name.
func addLines(t *cmdutil.Table, name string, lines []string, as cmdutil.Style) {
	for i, l := range lines {
		if i > 0 {
			name = ""
		}
		t.Row("", name, cmdutil.Styled(l, as))
	}
}

// envLines lists the environment variables by name.
func (v statusView) envLines(a app.App) []string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		value := app.HiddenValue
		if v.env {
			value = strconv.Quote(a.Env[name])
		}
		lines = append(lines, name+"="+value)
	}
	return lines
}
