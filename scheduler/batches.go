package scheduler

import (
	"errors"

	"lattice/app"
	"lattice/scheduler/placement"
)

// The size of a commit is limited. The scheduler's own decisions have no such bound: a thousand cells can return at
// once, and a million tasks can expire. So the scheduler decides a part, commits that, and goes on.

// maxBatch is how many instances, tasks or other items a commit may contain. The value is near the store's limit.
const maxBatch = 9000

// inBatches calls step, which commits up to limit items, until nothing is left. The limit is lowered while the store
// refuses the commit as too large.
func inBatches(step func(limit int) (more bool, err error)) error {
	for limit := maxBatch; ; {
		more, err := step(limit)
		switch {
		case errors.Is(err, app.ErrInvalid) && limit > 1:
			limit = (limit + 3) / 4
		case err != nil || !more:
			return err
		}
	}
}

// writeEach is write for a change whose records don't depend on each other. After an error, some may be written.
func (s *Scheduler) writeEach(c app.StoreChange) error {
	return inBatches(func(limit int) (bool, error) {
		rest := c
		err := s.write(app.StoreChange{
			PutApps:       take(&rest.PutApps, &limit),
			PutRevisions:  take(&rest.PutRevisions, &limit),
			PutPlacements: take(&rest.PutPlacements, &limit),
			PutTasks:      take(&rest.PutTasks, &limit),
			PutSchedules:  take(&rest.PutSchedules, &limit),
			PutVolumes:    take(&rest.PutVolumes, &limit),
			DeleteVolumes: take(&rest.DeleteVolumes, &limit),
			DeleteSecrets: take(&rest.DeleteSecrets, &limit),
			PutHostPaths:  take(&rest.PutHostPaths, &limit),
			DeleteWriters: take(&rest.DeleteWriters, &limit),
		})
		if err == nil {
			c = rest
		}
		return limit == 0, err
	})
}

// take removes up to *limit items from the front of a list, and lowers the limit by their number.
func take[T any](from *[]T, limit *int) (taken []T) {
	n := min(len(*from), *limit)
	taken = (*from)[:n:n]
	*from = (*from)[n:]
	*limit = *limit - n
	return taken
}

// splitPlan returns the first limit changes of d and the rest, and whether the rest has any. Each kind of change may
// rely on the earlier kinds: an instance may need the room or the volume of an instance that stops.
func splitPlan(d placement.Decision, limit int) (first, rest placement.Decision, more bool) {
	first, rest = d, d
	first.Stop = take(&rest.Stop, &limit)
	first.Start = take(&rest.Start, &limit)
	first.Tasks = take(&rest.Tasks, &limit)
	first.Rollouts = take(&rest.Rollouts, &limit)
	return first, rest, len(rest.Stop)+len(rest.Start)+len(rest.Tasks)+len(rest.Rollouts) > 0
}
