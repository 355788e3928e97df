package fork

import (
	"slices"
	"time"

	"lattice/app"
)

// Revived returns the project with which a removed fork is created again, and sentences about what differs. was is its project at the
// removal, and forks are those that exist now. Revived doesn't modify was.
func Revived(was, parent app.Project, forks []app.Project, now time.Time) (p app.Project, differences []string) {
	p = was
	p.Fork = new(*was.Fork)
	f := p.Fork
	f.State = app.ForkCreating
	f.Error = ""

	// An end that is about to pass would remove the fork before anybody has looked at it.
	if f.FixedExpiry && !f.ExpiresAt.IsZero() && f.ExpiresAt.Before(now.Add(time.Hour)) {
		f.FixedExpiry = false
		differences = append(differences, p.Name+" had reached its fixed end, and now expires after 7 days without use")
	}
	if !f.FixedExpiry {
		f.ExpiresAt = Renewed(f, now)
	}

	p.Egress = Egress(was.Egress, parent.Egress)
	if was.Egress != nil && len(p.Egress.Allow) < len(was.Egress.Allow) {
		differences = append(differences, p.Name+" has lost the outgoing connections that its parent can no longer make")
	}

	isSuccessor := func(other app.Project) bool {
		return other.Fork.Parent == f.Parent && other.Fork.DeveloperID == f.DeveloperID
	}
	if f.DeveloperID != "" && slices.ContainsFunc(forks, isSuccessor) {
		f.DeveloperID = ""
		differences = append(differences, p.Name+" is an ordinary fork now, because its developer has another dev fork")
	}
	return p, differences
}
