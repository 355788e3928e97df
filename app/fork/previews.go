package fork

import (
	"lattice/app"
)

// Previews returns the previews of parent among projects, by branch, without those that are being removed.
func Previews(parent string, projects []app.Project) map[string]app.Project {
	all := map[string]app.Project{}
	for _, p := range projects {
		if f := p.Fork; f != nil && f.Parent == parent && f.Purpose == app.ForkPreview && f.State != app.ForkRemoving {
			all[f.Branch] = p
		}
	}
	return all
}

// PreviewNames returns the names to try for the preview of a branch. Another branch or project may have the first one.
func PreviewNames(parent, branch string) []string {
	return []string{GeneratedName(parent, branch), GeneratedName(parent, branch+"-"+digest(branch))}
}

// CheckNewPreview returns an ErrConflict if the new fork p is a preview that parent can't have besides its forks among projects.
func CheckNewPreview(p, parent app.Project, projects []app.Project) error {
	others := Previews(parent.Name, projects)
	switch twin, exists := others[p.Fork.Branch]; {
	case p.Fork.Purpose != app.ForkPreview:
	case exists:
		return app.Conflict("the branch %s already has the preview %s: deploy to that", p.Fork.Branch, twin.Name)
	case len(others) >= parent.Forks.Previews.Limit():
		return TooManyPreviews(parent)
	}
	return nil
}

// TooManyPreviews returns the ErrConflict for a preview beyond the limit of parent.
func TooManyPreviews(parent app.Project) error {
	return app.Conflict("%s has reached its limit for previews, which is %d: remove one with 'ltc fork preview remove %[1]s BRANCH', "+
		"or allow more with 'ltc fork preview enable %[1]s --max N'", parent.Name, parent.Forks.Previews.Limit())
}
