package repositories

import (
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// maxTries limits the deploys of a commit that are interrupted, or fail for a reason that may pass.
const maxTries = 10

// A record is a repository in the store.
type record struct {
	app.Repository        // with its secrets hidden, and its Path in choice
	Sealed         []byte `json:"sealed"` // secrets, encrypted

	ID        string `json:"id"`      // assigned when a project gets a repository, and unchanged until the repository is removed
	Version   string `json:"version"` // new when the newest commit has to be deployed again
	User      string `json:"user"`
	UserID    string `json:"user_id,omitempty"`
	DeployKey string `json:"deploy_key,omitempty"`

	choice
	progress
}

// progress is the state of the last commit's deploy, and is stored before and after each deploy.
type progress struct {
	Commit string `json:"commit,omitempty"`
	Tries  int    `json:"tries,omitempty"`
	Before string `json:"before,omitempty"` // the ID of the newest deploy from the repository before the last try
	Forced bool   `json:"forced,omitempty"` // a user has asked for this deploy, so it also undoes a rollback
	Reset  bool   `json:"reset,omitempty"`  // it also undoes the settings made by hand

	Done   bool   `json:"done,omitempty"`
	Deploy string `json:"deploy,omitempty"` // if Done
	Error  string `json:"error,omitempty"`  // if Done
}

type secrets struct {
	Token   string `json:"token,omitempty"`
	SSHKey  string `json:"ssh_key,omitempty"`
	Webhook string `json:"webhook"`

	env map[string]string // the variables that the project will have; set by Set.prepare, and not stored
}

// keep returns the secrets of want, with the values of had in place of app.HiddenValue.
func (had secrets) keep(want app.Repository) (sec secrets, err error) {
	choose := func(what, given, stored string, isStored bool) string {
		if given != app.HiddenValue {
			return given
		}
		if !isStored {
			err = app.Invalid("give %s again: it's only kept for the same URL, and for the user who set it or an admin", what)
		}
		return stored
	}

	sec.Token = choose("the token", want.Token, had.Token, had.Token != "")
	sec.SSHKey = choose("the SSH key (or an empty one, for a new deploy key)", want.SSHKey, had.SSHKey, had.SSHKey != "")
	return sec, err
}

// deploysLike reports whether a commit has the same effect with either record, given the same variables.
func (r record) deploysLike(other record) bool {
	hasSameCommits := r.URL == other.URL && r.Branch == other.Branch
	return hasSameCommits && r.SetName() == other.SetName() && r.work().Owner == other.work().Owner
}

// newestDeploy returns the first of a project's deploys that comes from a repository, or the zero value.
func newestDeploy(newestFirst []app.Release) app.Release {
	for _, d := range newestFirst {
		if d.Trigger == app.TriggerGit {
			return d
		}
	}
	return app.Release{}
}

// deployIn returns the deploy of the last try, or the zero value if that hasn't begun.
func (p progress) deployIn(newestFirst []app.Release) app.Release {
	if d := newestDeploy(newestFirst); d.ID != p.Before && d.Commit == p.Commit {
		return d
	}
	return app.Release{}
}

// begin returns the progress before a try of a commit.
func (p progress) begin(commit string, newestFirst []app.Release) progress {
	next := progress{Commit: commit, Tries: 1, Before: newestDeploy(newestFirst).ID, Forced: p.Commit == ""}
	if p.Commit == commit {
		next.Tries += p.Tries
		next.Forced = p.Forced
	}
	next.Reset = p.Reset && next.Forced
	return next
}

// after returns the progress given the deploy of the last try. It isn't Done if another try makes sense.
func (p progress) after(d app.Release) progress {
	mayPass := d.State == app.ReleaseInterrupted || (d.State == app.ReleaseFailed && d.Temporary)
	if p.Done || d.ID == "" || !d.Ended() || (mayPass && p.Tries < maxTries) {
		return p
	}

	p.Done = true
	p.Deploy = d.ID
	p.Error = d.Error
	if d.State != app.ReleaseSucceeded && p.Error == "" {
		p.Error = "the deploy was " + string(d.State)
	}
	return p
}

// pauseAfter returns how long to wait after failures in a row, given how long the last attempt took. A server that is
// back is noticed about as soon as a new commit would be, and a server that wastes the brain's time gets a third of
// that time at most.
func pauseAfter(failures int, interval, took time.Duration) time.Duration {
	return backoff.Delay(failures, min(interval, 5*time.Second), min(max(interval, 15*time.Second), 5*time.Minute)) + 2*took
}

// An observation is the last state of a branch that the leader has seen.
type observation struct {
	version      string // of the record
	head         string
	at           time.Time // when the brain asked for head
	problem      string
	problemSince time.Time
	retryAt      time.Time // of head, after a failure that may pass

	branches map[string]string // see Branches.Commits
	listedAt time.Time         // when the brain asked for them
}

// saw notes the answer to a request that was made at a time, unless a later request has been answered first.
func (o *observation) saw(head string, at time.Time) {
	if at.Before(o.at) {
		return
	}
	if o.head != head {
		o.retryAt = time.Time{}
		o.setProblem(nil, at)
	}
	o.head = head
	o.at = at
}

func (o *observation) setProblem(err error, now time.Time) {
	if err == nil {
		o.problem = ""
		o.problemSince = time.Time{}
		return
	}
	o.problem = err.Error()
	if o.problemSince.IsZero() {
		o.problemSince = now.UTC()
	}
}

func (r record) work() app.Work {
	owner := app.Owner{ID: r.UserID, Name: r.User, Project: r.Project}
	return app.Work{Kind: app.WorkRepository, Name: r.Project, Project: r.Project, Owner: owner}
}
