package floating

import (
	"strings"
	"testing"
)

// sides returns the nodes as the first side sees them. b is a brain with a router, r a cell with a router, and c a cell without.
func sides(reached, missed string) (nodes []node) {
	for i, kind := range reached + missed {
		nodes = append(nodes, node{brain: kind == 'b', router: kind != 'c', reached: i < len(reached)})
	}
	return nodes
}

func TestOnlyTheMajorityPreempts(t *testing.T) {
	for partition, want := range map[string]bool{
		"bb|b": true, "bbb|bb": true, "bb|brrr": true, "br|r": true, "rr|b": true, "b|r": true, "bc|rr": true,
		"b|b": false, "bb|bb": false, "bbb|": false, "b|": false, "bbb|c": false,
	} {
		here, there, _ := strings.Cut(partition, "|")
		if got := mayPreempt(sides(here, there)); got != want {
			t.Errorf("%s: the first side preempts: %v, want %v", partition, got, want)
		}

		other := sides(there, here)
		if mayPreempt(other) || (want && margin(other) >= 0) {
			t.Errorf("%s: the second side doesn't yield", partition)
		}
	}
}
