package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"lattice/app"
)

// load reads the steps for the moments at which something is asked, and what
// there is from the beginning.
func (b *fakeBrain) load(r io.Reader) error {
	var script struct {
		Apps  []app.Status      `json:"apps"`
		Cells []app.Cell        `json:"cells"`
		Plays map[string][]step `json:"plays"`
		Lines []app.LogLine     `json:"lines"`

		Strays    []app.Instance `json:"strays"`
		Program   fakeProgram    `json:"program"`
		Revisions []app.Revision `json:"revisions"`
		Events    []app.Event    `json:"events"`
		Findings  []app.Finding  `json:"findings"`

		Volumes []app.VolumeStatus `json:"volumes"`
	}

	dec := json.NewDecoder(r)
	dec.DisallowUnknownFields()
	if err := dec.Decode(&script); err != nil {
		return err
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	for _, s := range script.Apps {
		s.App = s.App.WithDefaults()
		for i := range s.Instances {
			if s.Instances[i].Since.IsZero() {
				s.Instances[i].Since = time.Now().Add(-3*time.Hour - 5*time.Minute)
			}
		}
		b.apps[s.App.Name] = &s
	}

	b.plays = script.Plays
	b.program = script.Program
	if script.Cells != nil {
		b.cells = script.Cells
	}
	if script.Strays != nil {
		b.strays = script.Strays
	}

	for _, r := range script.Revisions {
		b.revisions[r.App.Name] = append(b.revisions[r.App.Name], r)
	}
	for _, l := range script.Lines {
		b.addLine(l.App, l)
	}

	b.findings = script.Findings
	b.volumes = script.Volumes
	for _, e := range script.Events {
		b.journal.Emit(e)
	}
	return nil
}

// notifyChanged tells all feeds that something changed; mu is held.
func (b *fakeBrain) notifyChanged() {
	b.NotifyFeeds()
	close(b.changed)
	b.changed = make(chan struct{})
}

// play lets the steps for a moment happen to the app; mu is held.
func (b *fakeBrain) play(moment, name string) {
	steps, ok := b.plays[moment]
	if !ok {
		steps = b.defaultSteps(moment, name)
	}

	holds := b.holds
	b.holds = nil

	// Compose creates an app and then starts it. The creation's last step must not overwrite the start's.
	previous := b.lastDefaultPlay[name]
	ended := make(chan struct{})
	if !ok {
		b.lastDefaultPlay[name] = ended
	}

	b.playing.Go(func() {
		defer close(ended)
		if previous != nil {
			<-previous
		}

		for i, st := range steps {
			select {
			case <-time.After(time.Duration(st.After)):
			case <-b.stop:
				return
			}
			b.awaitHolds(holds, i+1)
			b.runStep(cmp.Or(st.App, name), st)
		}
	})
}

// defaultSteps is what happens when all goes well.
func (b *fakeBrain) defaultSteps(moment, name string) []step {
	switch moment {
	case "remove":
		return []step{{Remove: true}}
	case "drain":
		return b.drainSteps(name)
	}

	var claimed, running []app.Instance
	a := b.apps[name].App
	for i := range a.DesiredInstances() {
		b.placements++
		in := app.Instance{ID: fmt.Sprint("p", b.placements), Index: i, Cell: "cell-1", State: app.Claimed, GUID: fmt.Sprint("g", b.placements)}
		claimed = append(claimed, in)
		in.State = app.Running
		running = append(running, in)
	}

	soon := app.Duration(20 * time.Millisecond)
	if r := a.Rollout; r != nil && r.State == app.RolloutRunning {
		return rolloutSteps(b.apps[name].Instances, claimed, running)
	}
	return []step{{Instances: claimed}, {After: soon, Instances: running}}
}

func (b *fakeBrain) runStep(name string, st step) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.notifyChanged()

	for _, l := range st.Lines {
		b.addLine(name, l)
	}

	s, ok := b.apps[name]
	switch {
	case !ok:
		return
	case st.Remove:
		delete(b.apps, name)
		return
	}

	now := *s // a value that was handed out is not changed any more
	b.applyRollout(&now.App, st)
	now.Instances = slices.Clone(st.Instances)
	for i := range now.Instances {
		in := &now.Instances[i]
		in.App = name
		in.Revision = cmp.Or(in.Revision, now.App.Revision)
		if in.Since.IsZero() {
			in.Since = time.Now()
		}
	}
	b.apps[name] = &now
}

// addLine appends l to the lines of the app; mu is held.
func (b *fakeBrain) addLine(name string, l app.LogLine) {
	l.App = name
	if l.Seq == 0 {
		l.Seq = b.logs.Cursors([]string{l.GUID})[l.GUID] + 1
	}
	if l.At.IsZero() {
		l.At = time.Now()
	}
	if l.Stream == "" {
		l.Stream = app.Stdout
	}
	if l.Source == "" {
		l.Source = app.SourceApp
	}
	b.logs.Append([]app.LogLine{l})
}
