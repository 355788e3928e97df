package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/redact"
)

// fakeLogDrains are the log drains of a fake brain. Those to a host called down don't work.
type fakeLogDrains struct {
	mu    sync.Mutex // guards what follows
	known []app.LogDrain
}

func (f *fakeLogDrains) LogDrains() (all []app.LogDrainStatus) {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, d := range f.known {
		s := app.LogDrainStatus{LogDrain: redact.HideSecrets(d), Sent: 1234}
		if strings.Contains(d.URL, "//down") {
			s.Dropped = 5
			s.Problem = "connection refused"
			s.WaitsFrom = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
		}
		all = append(all, s)
	}

	slices.SortFunc(all, func(a, b app.LogDrainStatus) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (f *fakeLogDrains) PutLogDrain(_ context.Context, d app.LogDrain, dryRun bool) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	i := slices.IndexFunc(f.known, func(k app.LogDrain) bool { return k.Name == d.Name })
	if (i >= 0 && f.known[i].Equal(d)) || dryRun {
		return i < 0 || !f.known[i].Equal(d), nil
	}
	if i >= 0 {
		f.known[i] = d
	} else {
		f.known = append(f.known, d)
	}
	return true, nil
}

func (f *fakeLogDrains) RemoveLogDrain(_ context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.known, func(k app.LogDrain) bool { return k.Name == name })
	if i < 0 {
		return fmt.Errorf("log drain %q %w", name, app.ErrNotFound)
	}
	f.known = slices.Delete(f.known, i, i+1)
	return nil
}
