package app

import (
	"cmp"
	"slices"
	"strings"
)

// SortInstances puts an app's instances in the order of Status.Instances: by index, and within an index, the one that users mean by it
// first. That is the newest running instance that isn't on its way out, if there is one. revision is the app's current revision.
func SortInstances(all []Instance, revision uint64) {
	rank := func(in *Instance) int {
		switch {
		case in.Stopping || in.Draining:
			return 3
		case in.IsRolledBack(revision):
			return 2
		case in.State != Running:
			return 1
		}
		return 0
	}

	slices.SortFunc(all, func(a, b Instance) int {
		if a.Index != b.Index {
			return cmp.Compare(a.Index, b.Index)
		}
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(b.Revision, a.Revision), strings.Compare(a.ID, b.ID))
	})
}

// IsRolledBack reports whether the app has returned from the instance's revision to an earlier one, which is now current.
// Such an instance stays until its predecessor counts as healthy.
func (in Instance) IsRolledBack(current uint64) bool { return in.Revision > current }
