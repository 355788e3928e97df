package repositories

import "lattice/app"

// This file decides which part of a repository its next commit deploys. Usually the releases of the set say so, because a push or an
// upload can change that, too.

// A choice is what a record knows about its app.Selection.
type choice struct {
	Selection app.Selection  `json:"selection,omitzero"` // for when the releases can't say
	Trial     *app.Selection `json:"trial,omitempty"`    // a change that is taken back unless the next deploy succeeds

	// IsFirst means that no commit has succeeded yet. Selection then outlasts failures, since the commit with the fix has no other.
	IsFirst bool `json:"is_first,omitempty"`
}

// selectionGiven returns what the next commit deploys, given the results of app.SelectionOf for the repository's set.
func (r record) selectionGiven(ofSet app.Selection, isKnown bool) app.Selection {
	if r.Trial != nil {
		return *r.Trial
	}
	if !r.IsFirst && isKnown {
		return ofSet
	}
	return r.Selection
}

// choose makes a choice of the request in r, and returns what that deploys. old is zero for a project's first repository.
func (r *record) choose(old record, ofSet app.Selection, isKnown bool) app.Selection {
	isFollowed := old.URL == r.URL && old.SetName() == r.SetName()
	before := ofSet
	if isFollowed {
		before = old.selectionGiven(ofSet, isKnown)
	}
	want := r.SelectionAfter(before, old.URL != "")
	r.Select = app.SelectionChange{}
	r.Path = ""

	r.choice = choice{Selection: want, IsFirst: true}
	if isFollowed && isKnown && !old.IsFirst {
		old.Trial = nil
		r.choice = choice{Selection: old.selectionGiven(ofSet, isKnown)}
	}
	if !want.Equal(r.Selection) {
		r.Trial = &want
	}
	return want
}

// setProgress notes the state of the last commit's deploy, whose end decides about the choice.
func (r *record) setProgress(p progress) {
	r.progress = p
	if !p.Done {
		return
	}

	trial := r.Trial
	r.Trial = nil
	if p.Error != "" {
		return
	}
	if trial != nil {
		r.Selection = *trial
	}
	r.IsFirst = false
}

// selection returns what the next commit of r deploys.
func (s *Set) selection(r record) app.Selection {
	return r.selectionGiven(s.cfg.Deployer.Selection(r.Project, r.SetName()))
}
