package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// progressInterval is the silence after which the next test that passes gets a line of progress.
const progressInterval = 10 * time.Second

// An event is a line of 'go test -json', as described by 'go doc test2json'.
type event struct {
	Time    time.Time
	Action  string
	Package string
	Test    string // empty for the package as a whole
	Output  string
	Elapsed float64 // in seconds
}

// A report prints the progress and the failures of 'go test', and counts the results.
type report struct {
	out     io.Writer
	passed  int                  // top-level tests
	failed  []string             // top-level tests, and packages that failed outside a test
	skipped map[string]selection // tests and subtests, by reason

	lastProgress time.Time
}

func newReport(out io.Writer) *report {
	return &report{out: out, skipped: map[string]selection{}}
}

// A packageRun is what a package has reported so far.
type packageRun struct {
	name       string
	output     map[string][]string // of the tests and subtests that haven't ended; the package's own is under ""
	unfinished []string            // the selected tests that haven't ended
	hasFailure bool
}

// read adds the output of one 'go test -json'. A selected test that never ends counts as a failure of its package.
func (r *report) read(events io.Reader, selected selection) error {
	packages := map[string]*packageRun{}
	for name, tests := range selected {
		packages[name] = &packageRun{name: name, output: map[string][]string{}, unfinished: slices.Clone(tests)}
	}

	lines := bufio.NewScanner(events)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			e = event{Output: lines.Text() + "\n"}
		}

		p := packages[strings.TrimPrefix(e.Package, "lattice/")]
		isEnd := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
		switch {
		case p == nil: // the compiler or the go command itself
			fmt.Fprint(r.out, e.Output)
		case e.Action == "output" && !strings.HasPrefix(e.Output, "=== "):
			p.output[e.Test] = append(p.output[e.Test], e.Output)
		case isEnd && e.Test != "":
			r.endTest(p, e)
		case isEnd:
			r.endPackage(p, e)
			delete(packages, p.name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(packages)) {
		r.endPackage(packages[name], event{Action: "fail"})
	}
	return lines.Err()
}

func (r *report) endTest(p *packageRun, e event) {
	name := p.name + " " + e.Test
	isTopLevel := !strings.Contains(e.Test, "/")
	output := strings.Join(p.output[e.Test], "")
	delete(p.output, e.Test)
	p.unfinished = slices.DeleteFunc(p.unfinished, func(test string) bool { return test == e.Test })

	switch {
	case e.Action == "skip":
		reason := skipReason(output)
		if r.skipped[reason] == nil {
			r.skipped[reason] = selection{}
		}
		r.skipped[reason].add(p.name, e.Test)
	case e.Action == "fail":
		fmt.Fprintf(r.out, "FAIL %s\n%s", name, output)
		if isTopLevel {
			r.failed = append(r.failed, name)
			p.hasFailure = true
		}
	case isTopLevel:
		r.passed++
		if e.Time.Sub(r.lastProgress) >= progressInterval {
			fmt.Fprintf(r.out, "ok   %s (%d more in this package)\n", name, len(p.unfinished))
			r.lastProgress = e.Time
		}
	}
}

func (r *report) endPackage(p *packageRun, e event) {
	if e.Action == "pass" && len(p.unfinished) == 0 {
		fmt.Fprintf(r.out, "ok   %s (%.0f s)\n", p.name, e.Elapsed)
		r.lastProgress = e.Time
		return
	}

	// The output of a crash or a timeout belongs to whichever test wrote last.
	fmt.Fprintf(r.out, "FAIL %s (%.0f s)\n", p.name, e.Elapsed)
	for _, test := range slices.Sorted(maps.Keys(p.output)) {
		fmt.Fprint(r.out, strings.Join(p.output[test], ""))
	}

	switch {
	case len(p.unfinished) > 0:
		r.failed = append(r.failed, fmt.Sprintf("%s, where %s didn't finish", p.name, abbreviate(p.unfinished)))
	case !p.hasFailure:
		r.failed = append(r.failed, p.name)
	}
}

var loggedLine = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: (.*)$`)

// skipReason returns the first line of the last message in a skipped test's output.
func skipReason(output string) string {
	var reason string
	for _, match := range loggedLine.FindAllStringSubmatch(output, -1) {
		reason = match[1]
	}
	return cmp.Or(reason, "no reason was given")
}

// summarize prints what was skipped, what failed and the count, and reports whether the run has passed.
func (r *report) summarize(inCI bool) (ok bool) {
	skipped := 0
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		fmt.Fprintf(r.out, "\nSkipped (%s):\n", reason)
		for _, pkg := range r.skipped[reason].packages() {
			tests := r.skipped[reason][pkg]
			skipped += len(tests)
			fmt.Fprintf(r.out, "  %s: %s\n", pkg, abbreviate(tests))
		}
	}

	skipsFail := inCI && skipped > 0
	if skipsFail {
		fmt.Fprintln(r.out, "\nThe variable CI is set, so a skipped test fails the run.")
	}
	if len(r.failed) > 0 {
		fmt.Fprintf(r.out, "\nFailed:\n  %s\n", strings.Join(r.failed, "\n  "))
	}

	fmt.Fprintf(r.out, "\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), skipped)
	return len(r.failed) == 0 && !skipsFail
}

// abbreviate lists the first few names, and says how many more there are.
func abbreviate(names []string) string {
	const shown = 2
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
