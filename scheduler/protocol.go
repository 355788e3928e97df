package scheduler

import "lattice/app"

// checkProtocol refuses changes of apps and projects while one of the brains is unsupported. If that brain led again, it would
// drop the settings that it doesn't know, such as the isolation of a fork.
func (s *Scheduler) checkProtocol(c app.StoreChange) error {
	if len(c.PutApps)+len(c.PutProjects) == 0 || s.cfg.Brains == nil {
		return nil
	}

	if old := app.Lagging(app.OldestProtocol, s.cfg.Brains(), nil); len(old) > 0 {
		return app.TooOld(old[0])
	}
	return nil
}
