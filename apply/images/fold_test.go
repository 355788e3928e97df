package images

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
)

type printedLines struct {
	apply.Silent
	lines []string
}

func (p *printedLines) TaskOutput(l app.LogLine) error {
	p.lines = append(p.lines, l.Text)
	return nil
}

func TestOnlyAFailedBuildShowsItsOutput(t *testing.T) {
	const heading = "#5 [build 2/3] RUN make"
	for failure, want := range map[error]int{nil: 1, errors.New("exit 1"): 5} {
		var printed printedLines
		_, err := Folded(&apply.Env{Progress: &printed}, func(e *apply.Env) (app.BuildResult, error) {
			for _, text := range []string{"#1 [internal] load build definition", heading, "#5 0.1 cc main.c", heading} {
				_ = e.Progress.TaskOutput(app.LogLine{Text: text})
			}
			return app.BuildResult{}, failure
		})
		if !errors.Is(err, failure) || len(printed.lines) != want || printed.lines[0] != heading {
			t.Errorf("after %v:\n%s", failure, strings.Join(printed.lines, "\n"))
		}
	}
}

func TestServicesShareABuild(t *testing.T) {
	recipe := func(tag, dir, stage string) string {
		r := app.BuildRequest{Build: app.Build{Image: "cluster/shop/" + tag, Target: stage}}
		return recipeOf(r, &manifest.Build{Dir: dir, Tags: []string{tag}}, BuildTarget{Apps: []app.App{{Name: tag}}})
	}

	web := recipe("web", "/shop", "")
	if web != recipe("worker", "/shop", "") {
		t.Error("the same Dockerfile is built twice")
	}
	if web == recipe("web", "/shop/admin", "") || web == recipe("web", "/shop", "test") || web == recipe("cluster/web", "/shop", "") {
		t.Error("different builds count as one")
	}
}
