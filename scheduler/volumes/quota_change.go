package volumes

import (
	"slices"
	"time"

	"lattice/app"
)

// GivingWayTo returns the deleted data that would go for good if a project got the settings of p, newest first.
func (vc *Controller) GivingWayTo(p app.Project) []app.KeptData {
	vc.cfg.Mu.Lock()
	var reasons map[string]string
	if h := vc.state.holdings()[p.Name]; h != nil {
		h.project = p
		reasons = h.overdue(time.Now())
	}
	vc.cfg.Mu.Unlock()

	going := slices.DeleteFunc(vc.WithDeleted(), func(v app.VolumeStatus) bool { return reasons[v.ID] == "" || !v.IsDeleted() })
	slices.SortStableFunc(going, func(a, b app.VolumeStatus) int { return b.Replaced.At.Compare(a.Replaced.At) })
	return app.KeptInVolumes(going, nil)
}
