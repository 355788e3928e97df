package databases

import "lattice/app"

// Kept has what Purge deletes of a fork's databases, such as their passwords. Only this package reads it.
type Kept struct {
	Records  map[string]record `json:"records,omitempty"`  // by name
	Archived []string          `json:"archived,omitempty"` // the databases whose data has the replication slot of the parent's archive
}

// Keep returns what Revive needs to give a removed fork its databases back.
func (m *Manager) Keep(fork string) Kept {
	k := Kept{Records: map[string]record{}}
	for name, rec := range m.records.All() {
		if app.ProjectOf(name) != fork {
			continue
		}
		k.Records[name] = rec
		if _, hasSlot := m.archives.Get(name); hasSlot {
			k.Archived = append(k.Archived, name)
		}
	}
	return k
}

// Revive stores the records in k, and returns the fork's apps that can come back as they were. A database that was changing its
// version isn't among them, so Restore creates it for its data.
func (m *Manager) Revive(k Kept, apps []app.App) (usable []app.App, err error) {
	for name, rec := range k.Records {
		rec.Change = nil
		if err := m.records.Put(name, rec); err != nil {
			return nil, err
		}
	}
	for _, name := range k.Archived {
		if err := m.archives.Put(name, archiveRecord{IsOff: true}); err != nil {
			return nil, err
		}
	}

	for _, a := range apps {
		if k.Records[a.Name].Change == nil {
			usable = append(usable, a)
		}
	}
	return usable, nil
}
