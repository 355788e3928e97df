package app

import (
	"slices"
	"testing"
)

func TestSortInstancesPutsTheOneThatUsersMeanFirst(t *testing.T) {
	old := Instance{Revision: 1, State: Running}
	running := Instance{Revision: 2, State: Running}
	starting := Instance{Revision: 2, State: Claimed}
	crashed := Instance{Revision: 2, State: Crashed}

	for name, c := range map[string]struct {
		revision      uint64
		first, second Instance
	}{
		"the replacement is starting":      {2, old, starting},
		"the replacement has crashed":      {2, old, crashed},
		"the replacement runs":             {2, running, old},
		"neither runs":                     {2, starting, Instance{Revision: 1, State: Crashed}},
		"the old one drains":               {2, starting, Instance{Revision: 1, State: Running, Draining: true}},
		"the old one stops":                {2, starting, Instance{Revision: 1, State: Running, Stopping: true}},
		"rolled back":                      {1, old, crashed},
		"rolled back, between two crashes": {1, old, running},
		"another index":                    {2, crashed, Instance{Index: 1, Revision: 2, State: Running}},
	} {
		c.first.ID = "z" // the ID must not decide
		c.second.ID = "a"
		all := []Instance{c.first, c.second}
		for range 2 {
			SortInstances(all, c.revision)
			if all[0].ID != c.first.ID {
				t.Errorf("%s: revision %d, which is %s, comes first", name, all[0].Revision, all[0].State)
			}
			slices.Reverse(all)
		}
	}
}
