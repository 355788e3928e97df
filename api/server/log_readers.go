package server

import (
	"lattice/app"
)

// readableLogs narrows a selection to the logs that who may read. The error is an ErrForbidden if an explicitly named
// log isn't readable.
func (s *server) readableLogs(who app.Principal, named []string, chosen func(string) bool) (func(string) bool, error) {
	if who.ReadsSecrets() {
		return chosen, nil
	}

	ordinary := s.ordinaryLogs(named) // now, because a query must not wait for the scheduler
	reads := func(name string) bool { return who.ReadsLog(name, func(name string) bool { return ordinary[name] }) }
	for _, name := range named {
		if !reads(name) {
			return nil, app.Forbidden("%s is a build, whose output can contain secrets: ask an editor of its project to read it", name)
		}
	}
	return func(name string) bool { return chosen(name) && reads(name) }, nil
}

// ordinaryLogs returns which of names are apps, or tasks other than builds. If names is empty, all such apps and tasks
// are returned.
func (s *server) ordinaryLogs(names []string) map[string]bool {
	ordinary := map[string]bool{}
	for _, name := range names {
		_, noApp := s.cfg.Apps.Status(name)
		t, noTask := s.cfg.Tasks.Task(name)
		ordinary[name] = noApp == nil || (noTask == nil && t.Build == nil)
	}
	if len(names) > 0 {
		return ordinary
	}

	for _, st := range s.cfg.Apps.Statuses() {
		ordinary[st.App.Name] = true
	}
	for _, t := range s.cfg.Tasks.Tasks() {
		ordinary[t.Name] = t.Build == nil
	}
	return ordinary
}
