package control

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"lattice/app"
)

func TestInOrder(t *testing.T) {
	for _, tt := range []struct{ services, want string }{ // each is NAME or NAME:DEPENDENCIES
		{"a b:a c:b", "cba"},
		{"c:ba a b:a", "cba"},
		{"a:b b:a c:a", "cba"}, // apps of several files can form a cycle
		{"a:ax", "a"},
	} {
		var services []app.Status
		for text := range strings.FieldsSeq(tt.services) {
			name, needs, _ := strings.Cut(text, ":")
			services = append(services, app.Status{App: app.App{Name: name + ".shop", Scale: app.Scale{StopBefore: strings.Split(needs, "")}}})
		}

		var mu sync.Mutex
		var got []string
		err := InOrder(t.Context(), services, dependsOnReversed, func(s app.Status) error {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, s.App.ServiceName())
			return nil
		})
		if len(got) == 3 && strings.Contains(tt.services, "a:b") { // b and c are free to go first
			slices.SortFunc(got[:2], func(x, y string) int { return strings.Compare(y, x) })
		}
		if strings.Join(got, "") != tt.want || err != nil {
			t.Errorf("%s: got %v, %v, want %s", tt.services, got, err, tt.want)
		}
	}
}
