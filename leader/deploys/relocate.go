package deploys

import (
	"fmt"
	"slices"

	"lattice/app"
	"lattice/internal/table"
)

// eachSuccess calls visit for the successful releases in a store that no Runner uses, newest first.
func eachSuccess(store table.Store, visit func(record, content) error) error {
	records, err := table.Open[record](store, recordKind)
	if err != nil {
		return fmt.Errorf("read the releases: %w", err)
	}

	r := &Runner{cfg: Config{Store: store}, records: records}
	for _, rec := range r.historyOf("") {
		if rec.State != app.ReleaseSucceeded {
			continue
		}

		c, err := r.contentOf(rec.ID)
		if err != nil {
			return err
		}
		if err := visit(rec, c); err != nil {
			return err
		}
	}
	return nil
}

// Relocate changes the releases in a restored store, so that rollbacks and new variables don't send apps to lost cells.
func Relocate(store table.Store, to app.Relocation) error {
	return eachSuccess(store, func(rec record, c content) error {
		for i, a := range c.apps {
			c.apps[i] = to.App(a)
		}
		if c.source != nil {
			for name, inputs := range c.source.Apps {
				if inputs.Cell != "" {
					inputs.Cell = to.Cell
					c.source.Apps[name] = inputs
				}
			}
		}

		b := table.Batch{}
		c.addTo(b, rec.ID)
		return store.Write(b)
	})
}

// SourceFiles returns the files of the newest releases with a trusted author in a restored store, by project. The files
// may have secrets.
func SourceFiles(store table.Store, trusted func(app.SourceAuthor) bool) (map[string][]app.SourceFile, error) {
	all := map[string][]app.SourceFile{}
	found := map[setName]bool{}
	return all, eachSuccess(store, func(rec record, c content) error {
		if found[rec.set()] || c.source == nil || !trusted(c.source.Author) {
			return nil
		}
		found[rec.set()] = true

		files := c.source.Files
		for _, part := range c.source.Parts {
			files = append(files, part.Files...)
		}
		all[rec.Project] = append(all[rec.Project], slices.DeleteFunc(files, func(f app.SourceFile) bool { return f.Content == "" })...)
		return nil
	})
}
