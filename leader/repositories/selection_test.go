package repositories

import (
	"strings"
	"testing"

	"lattice/app"
)

// A selectionStory is a repository and the releases of its set.
type selectionStory struct {
	record
	ofSet   app.Selection
	isKnown bool
}

// take does a step, which is "apply OPTION…", "push OPTION…", "succeed", "fail" or "expire".
func (s *selectionStory) take(step string) {
	words := strings.Fields(step)
	var change app.SelectionChange
	for _, word := range words[1:] {
		change.Parse(word)
	}

	now := s.selectionGiven(s.ofSet, s.isKnown)
	switch words[0] {
	case "apply":
		next := record{Repository: app.Repository{Project: "shop", URL: "u", Select: change}}
		if s.URL != "" {
			next.Path = now.Path
		}
		next.choose(s.record, s.ofSet, s.isKnown)
		s.record = next
	case "push":
		s.ofSet, s.isKnown = s.ofSet.With(change), true
	case "succeed":
		s.ofSet, s.isKnown = now, true
		s.setProgress(s.begin("c", nil).after(app.Release{ID: "r", State: app.ReleaseSucceeded}))
	case "fail":
		s.setProgress(s.begin("c", nil).after(app.Release{ID: "r", State: app.ReleaseFailed}))
	case "expire":
		s.ofSet, s.isKnown = app.Selection{}, false
	}
}

func TestWhatTheNextCommitDeploys(t *testing.T) {
	for _, tt := range []struct{ steps, want string }{
		{"apply path=api file=a.yml; fail", "api/a.yml"},
		{"push file=a.yml; apply", "a.yml"},
		{"push path=api; apply file=b.yml; fail", "api/b.yml"},
		{"push file=a.yml; apply file=; succeed", ""},
		{"apply file=a.yml; succeed; apply file=b.yml", "b.yml"},
		{"apply file=a.yml; succeed; apply file=b.yml; apply profile=p", "b.yml with the profile p"},
		{"apply file=a.yml; succeed; apply path=api file=b.yml; fail", "a.yml"},
		{"apply file=a.yml; succeed; apply file=b.yml; succeed; fail; expire", "b.yml"},
		{"apply file=a.yml; succeed; push file=b.yml", "b.yml"},
		{"apply file=a.yml; succeed; push file=; apply", ""},
		{"apply path=deploy; succeed; apply path=web; fail", "deploy"},
		{"apply path=deploy; succeed; push path=", ""},
	} {
		var story selectionStory
		for step := range strings.SplitSeq(tt.steps, ";") {
			story.take(step)
		}
		if got := story.selectionGiven(story.ofSet, story.isKnown).String(); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.steps, got, tt.want)
		}
	}
}
