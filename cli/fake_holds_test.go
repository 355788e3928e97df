package cli

import (
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// liveStderr is the file in a script's directory that gets a command's standard error while steps wait for it.
const liveStderr = "live-stderr"

// A hold delays a step of the fake brain until the command has printed a text. Without it, a command on a busy machine
// can miss a brief state.
type hold struct {
	step    int // the first is 1
	text    string
	printed func() string
}

// addHold is the script command "hold".
func addHold(ts *testscript.TestScript, _ bool, args []string) {
	number, err := strconv.Atoi(args[0])
	ts.Check(err)

	path := ts.MkAbs(liveStderr)
	printed := func() string {
		text, _ := os.ReadFile(path) // awaitHolds reads it again
		return string(text)
	}

	b := ts.Value("brain").(*fakeBrain)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holds = append(b.holds, hold{step: number, text: args[1], printed: printed})
}

// execWithHolds is like ts.Exec, but lets the holds read the program's standard error while it runs.
func execWithHolds(ts *testscript.TestScript, command []string) error {
	b := ts.Value("brain").(*fakeBrain)
	b.mu.Lock()
	held := len(b.holds) > 0
	b.mu.Unlock()

	if held {
		command = append([]string{"sh", "-c", `"$@" 2>"$0"; code=$?; cat "$0" >&2; exit $code`, ts.MkAbs(liveStderr)}, command...)
	}
	return ts.Exec(command[0], command[1:]...)
}

// awaitHolds returns when nothing delays the step with that number any more, or the brain stops.
func (b *fakeBrain) awaitHolds(holds []hold, number int) {
	for _, h := range holds {
		for h.step == number && !strings.Contains(h.printed(), h.text) {
			select {
			case <-time.After(5 * time.Millisecond):
			case <-b.stop:
				return
			}
		}
	}
}
