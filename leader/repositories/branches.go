package repositories

import (
	"context"
	"slices"
	"time"

	"lattice/app"
	"lattice/leader/deploys"
)

// Branches are the branches of a project's repository. The zero value means that it has no repository.
type Branches struct {
	URL        string
	Production string // the branch that the project follows

	// Commits has the last complete list of this term, by branch, and must not be modified. Nil: the branches aren't known.
	Commits  map[string]string
	SyncedAt time.Time // when a user last called Sync
}

// Branches returns what is known about the branches of a project's repository, without asking its server.
func (s *Set) Branches(project string) Branches {
	s.mu.Lock()
	defer s.mu.Unlock()

	r, _ := s.records.Get(project)
	b := Branches{URL: r.URL, Production: r.Branch}
	if f := s.followers[project]; f != nil && f.seen.version == r.Version {
		b.Commits = f.seen.branches
		b.SyncedAt = f.syncedAt
	}
	return b
}

// Listed returns a channel that is closed when the result of Branches may have changed.
func (s *Set) Listed() <-chan struct{} { return s.listed.Changed() }

// Download fetches the newest commit of another branch than the followed one, and returns the request for its preview, which still names
// the parent. Unless it fails, the caller must call remove.
func (s *Set) Download(ctx context.Context, project, branch string) (_ deploys.Request, remove func(), err error) {
	r, err := s.record(project)
	if err != nil {
		return deploys.Request{}, nil, err
	}
	sec, err := s.access(r)
	if err != nil {
		return deploys.Request{}, nil, err
	}

	r.Branch = branch
	d, err := s.downloadIn(ctx, "previews of "+app.UserOf(r.User), r, sec)
	if err != nil {
		return deploys.Request{}, nil, err
	}
	if d.unusable != nil {
		d.remove()
		return deploys.Request{}, nil, d.unusable
	}

	d.request.Branch = branch
	return d.request, d.remove, nil
}

// CheckPreviews returns an ErrForbidden if who would give previews of the project p more branches or data with another user's rights.
func (s *Set) CheckPreviews(who app.Principal, p app.Project, next app.PreviewSettings) error {
	r, isFollowed := s.records.Get(p.Name)
	before := p.Forks.Previews
	addsBranches := slices.ContainsFunc(next.Branches, func(pattern string) bool { return !slices.Contains(before.Branches, pattern) })
	addsData := next.Data && !before.Data && len(next.Branches) > 0
	if isFollowed && (addsBranches || addsData) && !who.IsAdmin() && who.Name != r.User {
		return app.Forbidden("previews would read other branches with the rights of %s, who added the repository: ask that user or an admin",
			r.User)
	}
	return nil
}
