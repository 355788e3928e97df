package images

import (
	"regexp"
	"sync"

	"lattice/app"
	"lattice/apply"
)

// maxFoldedLines is how much of a failed build's output is shown.
const maxFoldedLines = 200

// stepHeading matches the line with which BuildKit or the buildpacks begin a step, such as "#7 [2/4] RUN make" and "===> BUILDING".
var stepHeading = regexp.MustCompile(`^#\d+ \[[^]]*\d+/\d+\] |^===> `)

// A folder is a Progress that only shows the headings of a build's steps, and keeps the rest of its output for a failure.
type folder struct {
	apply.Progress

	mu    sync.Mutex
	lines []app.LogLine
	shown map[string]bool // BuildKit repeats a heading whenever that step prints again
}

// Folded calls build with an Env that shows the steps of a build, and its output only if it fails.
func Folded(e *apply.Env, build func(*apply.Env) (app.BuildResult, error)) (app.BuildResult, error) {
	f := &folder{Progress: e.Progress, shown: map[string]bool{}}
	folding := *e
	folding.Progress = f

	made, failure := build(&folding)
	if failure == nil {
		return made, nil
	}
	for _, l := range f.lines {
		if e.Progress.TaskOutput(l) != nil {
			break
		}
	}
	return made, failure
}

func (f *folder) TaskOutput(l app.LogLine) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.lines = append(f.lines[max(0, len(f.lines)-maxFoldedLines+1):], l)
	if !stepHeading.MatchString(l.Text) || f.shown[l.Text] {
		return nil
	}
	f.shown[l.Text] = true
	l.Partial = false
	return f.Progress.TaskOutput(l)
}
