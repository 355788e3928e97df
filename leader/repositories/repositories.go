// Package repositories keeps projects in sync with a branch of a Git repository. The package decides when to deploy
// which commit, and leaves the download to internal/gitremote and the deploy to a Deployer.
//
// Begin with Set. The loop is in follow.go, and the decisions are in record.go.
package repositories

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/redact"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/egress"
	"lattice/internal/gitremote"
	"lattice/internal/keyfile"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
	"lattice/internal/table"
	"lattice/leader/deploys"
)

const (
	maxPerUser   = 50 // repositories of a user who is not an admin
	syncWait     = 5 * time.Second
	problemAfter = 2 * time.Minute // of failures in a row, before they are reported outside the repository's status
)

// A Deployer is a deploys.Runner.
type Deployer interface {
	Check(user, project string) error
	Run(ctx context.Context, r deploys.Request, out io.Writer) (app.Release, error)
	Plan(ctx context.Context, r deploys.Request) (app.DeployPlan, error)
	Fail(r deploys.Request, err error) app.Release
	Releases(project string) []app.Release
	ChooseSet(r app.Repository) (string, error)
	Selection(project, set string) (_ app.Selection, isKnown bool)

	Variables(project string) (app.ProjectVariables, error)
	CheckVariables(who app.Principal, project string, change app.VariablesChange) (app.ProjectVariables, error)
	StoreVariables(by app.Owner, project string, change app.VariablesChange) error
}

// Config configures a Set. All fields are required.
type Config struct {
	Store    table.Store
	Key      *keyfile.Key // encrypts secrets
	Deployer Deployer
	Dir      string // holds downloads; for the Set's exclusive use
	Disk     *diskspace.Keeper
	HookURL  func() string // returns the base URL for app.WebhookPath, which isn't known yet in Open
	Log      *slog.Logger

	// User returns how to connect for a user in a project, and a text that no other user of that name will have.
	User func(name, project string) (d egress.Dialer, identity string)

	Account func(name string) app.Principal // returns the user who has a name now, or the zero value
}

// A Set has the repositories of all projects during a term, and is safe for concurrent use.
type Set struct {
	cfg       Config
	records   *table.Table[record] // by project
	changed   notify.Signal        // a record was added or removed
	listed    notify.Broadcast
	downloads ratelimit.Slots[string]

	mu        sync.Mutex // guards what follows
	followers map[string]*follower
}

// Open loads the repositories without starting any work.
func Open(cfg Config) (*Set, error) {
	records, err := table.Open[record](cfg.Store, "repositories")
	if err != nil {
		return nil, err
	}
	s := &Set{cfg: cfg, records: records, changed: notify.NewSignal(), followers: map[string]*follower{}}
	s.downloads.PerKey = 2
	return s, nil
}

// Repositories returns all repositories, sorted by project.
func (s *Set) Repositories() []app.RepositoryStatus {
	var all []app.RepositoryStatus
	records := s.records.All()
	for _, project := range slices.Sorted(maps.Keys(records)) {
		all = append(all, s.status(records[project]))
	}
	return all
}

// Repository returns the repository of a project, or an ErrNotFound.
func (s *Set) Repository(project string) (app.RepositoryStatus, error) {
	r, err := s.record(project)
	if err != nil {
		return app.RepositoryStatus{}, err
	}
	return s.status(r), nil
}

func (s *Set) record(project string) (record, error) {
	r, ok := s.records.Get(project)
	if !ok {
		return r, fmt.Errorf("repository of the project %.100s %w: add one with 'ltc apply --git URL'", project, app.ErrNotFound)
	}
	return r, nil
}

func (s *Set) status(r record) app.RepositoryStatus {
	st := app.RepositoryStatus{
		Repository: r.Repository,
		User:       r.User,
		DeployKey:  r.DeployKey,
		Commit:     r.Commit,
		Deploy:     r.Deploy,
		Done:       r.Done,
		Error:      r.Error,
	}
	st.Selection = s.selection(r)
	st.Path = st.Selection.Path
	vars, _ := s.cfg.Deployer.Variables(r.Project) // a deploy reports the error
	st.Variables = redact.HideSecrets(app.Repository{Variables: vars.Env()}).Variables
	if !r.Done {
		st.Deploy = r.deployIn(s.cfg.Deployer.Releases(r.Project)).ID
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if f := s.followers[r.Project]; f != nil && f.seen.version == r.Version {
		st.Head = f.seen.head
		st.CheckedAt = f.seen.at.UTC()
		st.Problem = f.seen.problem
		st.ProblemSince = f.seen.problemSince
		if st.Problem == "" && !f.seen.retryAt.IsZero() { // without the deploy's error, which could quote a secret
			st.Problem = fmt.Sprintf("the deploy of the commit %s has failed, and will be tried again: 'ltc release show %s' says why",
				app.ShortCommit(r.Commit), st.Deploy)
		}
	}

	return st
}

// Problems returns the repositories that haven't been readable for a while. Commits that fail are reported as deploys.
func (s *Set) Problems(now time.Time) (all []app.Problem) {
	for _, st := range s.Repositories() {
		if st.Problem != "" && !st.ProblemSince.IsZero() && now.Sub(st.ProblemSince) >= problemAfter {
			all = append(all, app.Problem{
				What:    "can't deploy the project " + st.Project + " from its repository",
				Error:   st.Problem,
				Since:   st.ProblemSince,
				Project: st.Project,
				Rule:    app.AlertDeploy,
				Command: "repository sync " + st.Project,
				Advice:  "tries again now",
			})
		}
	}

	for _, project := range s.records.Damaged() {
		all = append(all, app.Problem{
			What:    "can't deploy the project " + project + " from its repository",
			Error:   "its record in the store is damaged",
			Project: project,
			Command: "repository remove " + project,
			Advice:  "deletes the record, so that you can add the repository again",
		})
	}
	return all
}

// Put adds or replaces the repository of a project, for a user, if the branch can be read. want must be valid, with
// defaults applied. The newest commit is then deployed, unless that commit was already deployed with the same settings.
func (s *Set) Put(ctx context.Context, user string, want app.Repository) (app.RepositoryStatus, error) {
	old, _ := s.records.Get(want.Project)
	had, _ := s.unseal(old) // damaged secrets can only be replaced
	next, sec, err := s.prepare(ctx, user, want)
	if err != nil {
		return app.RepositoryStatus{}, err
	}

	before, _ := s.cfg.Deployer.Variables(want.Project) // prepare has read them, too
	sec.Webhook = cmp.Or(had.Webhook, rand.Text())
	plain, err := json.Marshal(sec)
	if err != nil {
		return app.RepositoryStatus{}, err
	}

	hasSameSelection := s.selection(old).Equal(s.selection(next))
	next.Sealed = s.cfg.Key.Encrypt(plain, sealName(want.Project))
	err = s.records.Change(func(changes map[string]*record) error {
		now, exists := s.records.Get(want.Project)
		next.ID = cmp.Or(now.ID, rand.Text())
		next.Version = rand.Text()
		if exists && now.Version == old.Version && now.deploysLike(next) && hasSameSelection && maps.Equal(before.Env(), sec.env) {
			next.Version = now.Version
			next.progress = now.progress
			next.choice = now.choice
		}

		own := 0
		for project, r := range s.records.Each {
			if r.User == user && project != want.Project {
				own++
			}
		}
		if own >= maxPerUser && !app.PrincipalFromContext(ctx).IsAdmin() {
			return app.Forbidden("%s has added %d repositories, which is the limit: remove one first", user, own)
		}
		if !reflect.DeepEqual(now, next) {
			changes[want.Project] = &next
		}
		return s.cfg.Deployer.StoreVariables(next.work().Owner, want.Project, want.VariablesChange())
	})
	if err != nil {
		return app.RepositoryStatus{}, err
	}

	s.changed.Notify()
	s.wake(next.Project)
	return s.status(next), nil
}

// prepare completes want with the stored secrets that stay the same, and with the server's answer.
func (s *Set) prepare(ctx context.Context, user string, want app.Repository) (r record, sec secrets, err error) {
	if err := s.cfg.Deployer.Check(user, want.Project); err != nil {
		return r, sec, err
	}

	var had secrets
	old, exists := s.records.Get(want.Project)
	switch {
	case want.Set != "":
	case exists:
		want.Set = old.Set
	default:
		if want.Set, err = s.cfg.Deployer.ChooseSet(want); err != nil {
			return r, sec, err
		}
	}
	if old.URL == want.URL {
		want.HostKey = cmp.Or(want.HostKey, old.HostKey)
		if old.work().IsCoveredBy(s.cfg.Account(user)) || app.PrincipalFromContext(ctx).IsAdmin() {
			had, _ = s.unseal(old) // if the secrets are damaged, keep asks for new values
		}
	}
	if sec, err = had.keep(want); err != nil {
		return r, sec, err
	}

	vars, err := s.cfg.Deployer.CheckVariables(app.PrincipalFromContext(ctx), want.Project, want.VariablesChange())
	if err != nil {
		return r, sec, err
	}
	for _, name := range slices.Sorted(maps.Keys(vars.Values)) {
		if v := vars.Values[name]; !v.IsUsableBy(app.PrincipalFromContext(ctx), want.URL) {
			return r, sec, app.Invalid("%s has stored the variable %s for their deploys from %s only: give its value again, or remove it",
				v.User, name, v.Repository)
		}
	}
	sec.env = vars.Env()
	want.UnsetVariables = nil

	r = record{Repository: want, User: user, UserID: app.PrincipalFromContext(ctx).ID}
	ofSet, isKnown := s.cfg.Deployer.Selection(r.Project, r.SetName())
	if err := r.choose(old, ofSet, isKnown).Validate(); err != nil {
		return r, sec, err
	}
	if address, _ := app.ParseGitAddress(want.URL); address.SSH {
		if sec.SSHKey == "" { // derived, so that the key the user registers with the server stays valid although nothing is stored yet
			_, identity := s.cfg.User(user, want.Project)
			seed := s.cfg.Key.Digest(fmt.Appendf(nil, "%q %q %q", want.Project, want.URL, identity), "deploy key")
			if sec.SSHKey, err = gitremote.NewKey([]byte(seed)); err != nil {
				return r, sec, err
			}
		}

		if r.DeployKey, err = gitremote.PublicKey(sec.SSHKey); err != nil {
			return r, sec, app.Invalid("%v", err)
		}
	}

	head, _, err := s.head(ctx, r, sec)
	if err != nil {
		return r, sec, err
	}

	r.Branch = head.Branch
	r.HostKey = head.HostKey
	r.SSHKey = sec.SSHKey
	err = r.Validate() // the server has chosen the default branch
	r.Repository = redact.HideSecrets(r.Repository)
	return r, sec, err
}

// Plan returns the plan of the deploy that would follow Put, without changing anything.
func (s *Set) Plan(ctx context.Context, user string, want app.Repository) (app.DeployPlan, error) {
	r, sec, err := s.prepare(ctx, user, want)
	if err != nil {
		return app.DeployPlan{}, err
	}

	d, err := s.download(ctx, r, sec)
	if err != nil {
		return app.DeployPlan{}, err
	}
	defer d.remove()

	if d.unusable != nil {
		return app.DeployPlan{Error: d.unusable.Error()}, nil
	}

	d.request.Variables = want.VariablesChange()
	return s.cfg.Deployer.Plan(ctx, d.request)
}

// Remove stops following the repository of a project, and cancels any running deploy. The apps stay.
func (s *Set) Remove(project string) error {
	if _, err := s.record(project); err != nil && !slices.Contains(s.records.Damaged(), project) {
		return err
	}
	defer s.changed.Notify()
	defer s.listed.Notify()
	return s.records.Delete(project)
}

// Work returns the repositories with their owners, sorted by project.
func (s *Set) Work() []app.Work {
	var all []app.Work
	for _, r := range s.records.Each {
		all = append(all, r.work())
	}
	slices.SortFunc(all, func(a, b app.Work) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Sync reads the branch now, and waits a few seconds for the deploy of a new commit to begin.
func (s *Set) Sync(ctx context.Context, who app.Principal, project string, o app.SyncOptions) (app.RepositoryStatus, error) {
	r, err := s.record(project)
	if err != nil {
		return app.RepositoryStatus{}, err
	}
	if o.Reset && !who.IsAdmin() && who.Name != r.User {
		return app.RepositoryStatus{}, app.Forbidden("the reset would have the rights of %s, who added the repository: "+
			"ask that user or an admin", r.User)
	}
	if _, _, err := s.look(ctx, r); err != nil {
		return app.RepositoryStatus{}, err
	}

	if o.Force || o.Reset {
		if err := s.update(r, func(r *record) { r.Version, r.progress = rand.Text(), progress{Reset: o.Reset} }); err != nil {
			return app.RepositoryStatus{}, err
		}
	}

	s.mu.Lock()
	if f := s.followers[project]; f != nil {
		f.seen.retryAt = time.Time{}
		f.seen.problem = ""
		f.syncedAt = time.Now()
	}
	s.mu.Unlock()

	s.wake(project)
	ctx, cancel := context.WithTimeout(ctx, syncWait)
	defer cancel()

	for {
		st, err := s.Repository(project)
		if err != nil || st.IsSettled() || (st.Commit == st.Head && st.Deploy != "") || !backoff.Sleep(ctx, 50*time.Millisecond) {
			return st, err
		}
	}
}

// errReplaced means that a repository was changed or removed while something was done for it.
var errReplaced = app.Conflict("the repository was changed in the meantime: try again")

// update changes the stored record, if it still has the version of r.
func (s *Set) update(r record, change func(*record)) error {
	return s.records.Change(func(changes map[string]*record) error {
		now, _ := s.records.Get(r.Project)
		if now.Version != r.Version {
			return errReplaced
		}
		change(&now)
		changes[r.Project] = &now
		return nil
	})
}

func (s *Set) unseal(r record) (sec secrets, err error) {
	plain, err := s.cfg.Key.Decrypt(r.Sealed, sealName(r.Project))
	if err == nil && json.Unmarshal(plain, &sec) != nil { // the error could quote a secret
		err = errors.New("the secrets of the repository are damaged")
	}
	return sec, err
}

// sealName is the name by which a repository's secrets are encrypted. No secret can have it.
func sealName(project string) string { return "repository " + project }
