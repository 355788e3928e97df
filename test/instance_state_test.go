package test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// Readers that work out for themselves when an instance is up come to different answers.
func TestReadersAskWhetherAnInstanceIsUp(t *testing.T) {
	const limit = 25 // for tasks, for switches over all states, and for the agent, which sets the state
	comparison := regexp.MustCompile(`([=!]= |case (app\.\w+, )*)app\.Running\b`)

	var found []string
	for _, f := range sources(t) {
		if f.test {
			continue
		}

		text, err := os.ReadFile(f.name)
		if err != nil {
			t.Fatal(err)
		}

		for i, line := range strings.Split(string(text), "\n") {
			for range comparison.FindAllString(line, -1) {
				found = append(found, fmt.Sprintf("%s:%d", f.name, i+1))
			}
		}
	}

	if len(found) > limit {
		t.Errorf("%d comparisons with app.Running, want at most %d: use Ready, Routable or another method in app/instance_state.go\n%s",
			len(found), limit, strings.Join(found, "\n"))
	}
}
