package await

import (
	"fmt"
	"slices"
	"strings"

	"lattice/internal/lazy"
)

// This file picks the lines of a crashed program that say why. Most runtimes print their message above a long stack.

const (
	shownLogLines = 20
	shownFrames   = 3 // lines at each end of a stack: Python has the innermost call last, and the others first
	maxCauseLines = 3 // from above the last lines
)

var (
	// stackFrame matches the frames of JavaScript, Java, .NET, Ruby, PHP, Python and Go, in that order.
	stackFrame = lazy.Regexp(`^\s+at \S|^\s+\.\.\. \d+ (more|common frames)|^\s+from \S+:\d+|^#\d+ \S|^\s+File ".*", line \d+|` +
		`^\s+\S+\.(go|s):\d+|^[\w./*()\[\]-]+\(.*\)$|^created by \S|^goroutine \d+ `)

	errorMessage = lazy.Regexp(`(?i)^\W*(panic|fatal|error|caused by|exception in)\b|\w(Error|Exception)\b.*:|\b(error|fatal)\b\W*:`)
)

// excerpt returns the end of a program's output with its stacks folded, below any earlier lines that look like its error.
func excerpt(lines []string) []string {
	folded := foldStacks(lines)
	start := max(0, len(folded)-shownLogLines)
	last := folded[start:]
	if start == 0 || slices.ContainsFunc(last, errorMessage().MatchString) {
		return last
	}

	causes := slices.DeleteFunc(slices.Clone(folded[:start]), func(line string) bool { return !errorMessage().MatchString(line) })
	if len(causes) == 0 {
		return last
	}
	return slices.Concat(causes[max(0, len(causes)-maxCauseLines):], []string{"…"}, last)
}

// foldStacks replaces the middle of each stack with its length, and leaves out empty lines.
func foldStacks(lines []string) (folded []string) {
	var stack []string
	endStack := func() {
		if hidden := len(stack) - 2*shownFrames; hidden > 1 {
			stack = slices.Replace(stack, shownFrames, shownFrames+hidden, fmt.Sprintf("    … %d more lines of the stack", hidden))
		}
		folded = append(folded, stack...)
		stack = nil
	}

	for _, line := range lines {
		isSource := len(stack) > 0 && strings.HasPrefix(line, "    ") // Python quotes the code of each frame
		switch {
		case strings.TrimSpace(line) == "":
		case isSource || stackFrame().MatchString(line):
			stack = append(stack, line)
		default:
			endStack()
			folded = append(folded, line)
		}
	}

	endStack()
	return folded
}
