package deploys

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/table"
)

// Kinds of rows in the store. Each output has a separate kind, and so is only loaded on demand.
const (
	recordKind = "deploys"
	outputKind = "deploy-output/"
)

const (
	keptPerProject  = 20
	keptInAll       = 1000
	maxSubjectBytes = 200
	maxErrorBytes   = 4000
)

// A record is a deploy in the store. The stored state stays queued until the deploy has ended.
type record struct {
	app.Deploy
	Before []before `json:"before,omitempty"` // the earlier state of the apps, for a revert
}

// find returns a deploy, and the live part if the deploy is still active in this term.
func (r *Runner) find(id string) (d app.Deploy, l *live, isLive bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rec, _ := r.records.Get(id)
	if l = r.running[id]; l != nil && l.started && !rec.Ended() {
		rec.State = app.DeployRunning
	}
	return rec.Deploy, l, l != nil && (rec.ID == "" || !rec.Ended())
}

// Deploy implements server.Deploys.
func (r *Runner) Deploy(id string) (app.Deploy, bool) {
	d, _, _ := r.find(id)
	return d, d.ID != ""
}

// Deploys returns the last deploys of a project, or of all projects if project is empty, newest first.
func (r *Runner) Deploys(project string) (all []app.Deploy) {
	for id, rec := range r.records.All() {
		if project != "" && rec.Project != project {
			continue
		}
		if d, ok := r.Deploy(id); ok {
			all = append(all, d)
		}
	}

	slices.SortFunc(all, func(a, b app.Deploy) int {
		return cmp.Or(b.CreatedAt.Compare(a.CreatedAt), strings.Compare(a.ID, b.ID))
	})
	return all
}

// Output implements server.Deploys.
func (r *Runner) Output(ctx context.Context, id string, offset int64) (app.DeployOutput, error) {
	for {
		d, l, _ := r.find(id)
		if d.ID == "" {
			return app.DeployOutput{}, api.Errorf(app.ErrNotFound, "there is no deploy %.100q", id)
		}

		out := &output{}
		if l != nil {
			out = &l.output
		} else {
			out.load(r.storedOutput(id))
		}

		changed := out.changed.Changed()
		part := out.read(offset)
		if part.Deploy.ID == "" {
			part.Deploy = d
		}
		if part.Text != "" || part.Deploy.Ended() || ctx.Err() != nil {
			return part, nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (r *Runner) storedOutput(id string) (text savedOutput) {
	rows, err := r.cfg.Store.Rows(outputKind + id)
	if data, ok := rows["text"]; ok {
		err = json.Unmarshal(data, &text)
	}
	if err != nil {
		r.cfg.Log.Warn("can't read the output of a deploy", "deploy", id, "err", err)
	}
	return text
}

// save stores a deploy with the output so far, and deletes the oldest deploys.
func (r *Runner) save(rec record, out *output) error {
	old := expired(r.Deploys(""))
	b := table.Batch{}
	for _, id := range old {
		b.Delete(outputKind+id, "text")
	}

	if err := b.Put(outputKind+rec.ID, "text", out.saved()); err != nil {
		return err
	}
	if err := r.cfg.Store.Write(b); err != nil {
		return fmt.Errorf("record the deploy: %w", err)
	}

	return r.records.Change(func(changes map[string]*record) error {
		for _, id := range old {
			changes[id] = nil
		}
		changes[rec.ID] = &rec
		return nil
	})
}

// expired returns the IDs of the deploys that are no longer kept.
func expired(newestFirst []app.Deploy) (ids []string) {
	kept := map[string]int{}
	total := 0
	for _, d := range newestFirst {
		if d.Ended() && (kept[d.Project] >= keptPerProject-1 || total >= keptInAll) { // leave room for the deploy that is being saved
			ids = append(ids, d.ID)
		} else if d.Ended() {
			kept[d.Project]++
			total++
		}
	}
	return ids
}

// finish ends a deploy, which has succeeded if err is nil.
func (r *Runner) finish(rec record, out *output, err error) app.Deploy {
	rec.State = app.DeploySucceeded
	rec.EndedAt = time.Now().UTC()
	rec.Before = nil

	if err != nil {
		rec.State = app.DeployFailed
		rec.Error = excerpt(err.Error(), maxErrorBytes)
		rec.Temporary = isTemporary(err)
	}

	switch {
	case errors.Is(err, errCancelled):
		rec.State = app.DeployCancelled
	case errors.Is(err, errInterrupted):
		rec.State = app.DeployInterrupted
	}

	if err := r.save(rec, out); err != nil && r.term.Err() == nil {
		r.cfg.Log.Warn("can't record the end of a deploy", "deploy", rec.ID, "err", err)
	}
	what := "the deploy " + rec.ID
	if rec.Commit != "" {
		what += " of the commit " + app.ShortCommit(rec.Commit)
	}

	e := app.Event{Kind: app.EventDeploySucceeded, App: app.JoinName(rec.Name, rec.Project), Index: app.NoIndex, Actor: rec.Actor()}
	e.Message = what + " has succeeded"
	if err != nil { // the error could quote a secret
		e.Kind = app.EventDeployFailed
		e.Message = fmt.Sprintf("%s has ended as %s: 'ltc deploys show %s' says why", what, rec.State, rec.ID)
	}

	r.cfg.Emit(e)
	out.end(rec.Deploy)
	return rec.Deploy
}
