package app

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"sync"
	"time"
)

// Limits and defaults of forks.
const (
	MaxForks       = 50                 // of one project, including its previews, rehearsals and drills
	DefaultForkTTL = 7 * 24 * time.Hour // from its last use
	MinForkTTL     = time.Minute
	FailedForkTTL  = 24 * time.Hour // the same for a failed rehearsal or drill

	DefaultForkSleep   = 15 * time.Minute
	DevForkSleep       = time.Minute // 'ltc dev' keeps the fork awake while it runs
	DefaultMaxPreviews = 10

	ForkUser = "fork" // the user name that goes with a fork's password

	maxForkSettings = 100 // the length of each list in ForkSettings
)

// A Fork marks a project as a copy of another one, its parent. Package app/fork has the rules that keep the two apart. Copies of
// a Project share the Fork, which must be replaced rather than modified.
type Fork struct {
	Parent  string      `json:"parent"` // never a fork itself
	Purpose ForkPurpose `json:"purpose"`
	Branch  string      `json:"branch,omitempty"` // of a preview
	User    string      `json:"user"`             // who has created the fork

	// DeveloperID is the ID of User if this is their dev fork, which 'ltc dev' works in. Each user has at most one for each parent.
	DeveloperID string `json:"developer_id,omitempty"`

	Source ForkSource `json:"source,omitzero"`
	DataAt time.Time  `json:"data_at,omitzero"` // the moment of the parent's data; zero without data

	State ForkState `json:"state"`
	Error string    `json:"error,omitempty"` // why the fork has failed, or why its apps didn't start; may have several lines

	CreatedAt time.Time `json:"created_at"`
	ExpiresAt time.Time `json:"expires_at,omitzero"` // when the fork is deleted with its data; zero: never

	// FixedExpiry means that somebody has chosen ExpiresAt. Otherwise, each use of the fork postpones it.
	FixedExpiry bool `json:"fixed_expiry,omitempty"`

	// BasicAuth protects all routes, before any password of their own. It has the form of RouteOptions.BasicAuth.
	// It's empty for a public fork.
	BasicAuth []string `json:"basic_auth,omitempty" secret:"password"`

	// ReplacedSecrets has the sorted keys of ForkSettings.Secrets, and the secrets that had a copy of a credential which differs in the
	// fork. Deploys leave these alone.
	ReplacedSecrets []string `json:"replaced_secrets,omitempty"`

	Data    []ForkedData `json:"data,omitempty"`     // what was copied
	LeftOut []string     `json:"left_out,omitempty"` // what the parent has and the fork doesn't, as phrases
	Notes   []string     `json:"notes,omitempty"`    // warnings and advice, as sentences
}

// A ForkPurpose says why a fork exists.
type ForkPurpose string

// Purposes of forks.
const (
	ForkManual    ForkPurpose = "fork"      // a user has asked for it
	ForkPreview   ForkPurpose = "preview"   // it runs a branch
	ForkRehearsal ForkPurpose = "rehearsal" // it tries a deploy
	ForkDrill     ForkPurpose = "drill"     // it tries a backup
)

// ForkState is the state of a Fork.
type ForkState string

// States of forks.
const (
	ForkCreating   ForkState = "creating"   // its data is being copied or scrubbed
	ForkRefreshing ForkState = "refreshing" // like creating, for a fork that has been ready before
	ForkStarting   ForkState = "starting"
	ForkReady      ForkState = "ready"
	ForkFailed     ForkState = "failed" // it has no apps
	ForkRemoving   ForkState = "removing"

	// ForkRemoved only reserves the name, and is in no list. Otherwise a deploy that is meant for an expired fork would make an
	// ordinary project, with its parent's directories, volumes and connections.
	ForkRemoved ForkState = "removed"
)

// IsOpen reports whether users can run code in the fork and read its data. Otherwise, the data may not be scrubbed.
func (f *Fork) IsOpen() bool { return f.State == ForkStarting || f.State == ForkReady }

// IsSettled reports whether the brain has finished working on the fork.
func (f *Fork) IsSettled() bool { return f.State == ForkReady || f.State == ForkFailed }

// Lifetime returns how long the fork lasts after its last use, unless it has a FixedExpiry or none.
func (f *Fork) Lifetime() time.Duration {
	if f.Purpose == ForkRehearsal || f.Purpose == ForkDrill {
		return FailedForkTTL
	}
	return DefaultForkTTL
}

// IsRemoved reports whether f, which may be nil, only reserves a name.
func (f *Fork) IsRemoved() bool { return f != nil && f.State == ForkRemoved }

// SecretsFrom returns the parent if f has got its variables and secrets, and otherwise "". f may be nil.
func (f *Fork) SecretsFrom() string {
	if f == nil || f.Source.Empty {
		return ""
	}
	return f.Parent
}

// LatestBackup, as ForkSource.Backup, stands for the newest moment of which all the data has backups.
const LatestBackup = "latest"

// A ForkSource says where a fork's data comes from. At most one field is set. The zero value is the parent's current data.
type ForkSource struct {
	Snapshot string `json:"snapshot,omitempty"` // the name of a snapshot of the parent's volumes
	Backup   string `json:"backup,omitempty"`   // "latest", or the name of a backup, which stands for all that were made with it
	NoData   bool   `json:"no_data,omitempty"`  // the volumes start empty

	// At is a moment in the past. Databases with point-in-time recovery get their data of exactly then, and other volumes their
	// newest snapshot or backup up to then.
	At time.Time `json:"at,omitzero"`

	// Empty leaves out the parent's apps, variables and secrets as well as its data. The fork only has new databases and
	// the variables for forks, until something is deployed to it.
	Empty bool `json:"empty,omitempty"`
}

// HasData reports whether the fork gets data of its parent.
func (s ForkSource) HasData() bool { return !s.NoData && !s.Empty }

// Validate returns an ErrInvalid if s names several sources.
func (s ForkSource) Validate() error {
	single := []ForkSource{{Snapshot: s.Snapshot}, {Backup: s.Backup}, {At: s.At}, {NoData: true}, {Empty: true}}
	if !slices.Contains(single, s) {
		return Invalid("a fork's data has one source: choose a time, a snapshot, a backup or no data")
	}
	if len(s.Snapshot)+len(s.Backup) > MaxPathBytes {
		return Invalid("the name of the snapshot or backup is too long: copy it from the list")
	}
	return nil
}

// ForkedData says which volume of a fork stands in for data of its parent.
type ForkedData struct {
	From Data      `json:"from"`           // a whole volume, or the outermost of the directories that the parent mounts
	App  string    `json:"app"`            // an app of the parent that mounts From
	To   VolumeKey `json:"to"`             // in the fork
	File bool      `json:"file,omitempty"` // From is a regular file, which the volume has in .lattice-file

	FromArchive bool `json:"from_archive,omitempty"` // it was restored to ForkSource.At by point-in-time recovery
}

// A ForkRequest asks for a new fork.
type ForkRequest struct {
	// Name is the fork's project. For users who have no access to that name, -PARENT is appended unless it's there already.
	Name   string     `json:"name"`
	Source ForkSource `json:"source,omitzero"`

	Purpose ForkPurpose `json:"purpose,omitempty"` // empty: fork
	Branch  string      `json:"branch,omitempty"`  // of a preview

	// Dev asks for the caller's dev fork, which is only created if they have none. Otherwise, it lasts for at least 7 more days. The
	// brain names it, so all other fields must be empty. The parent need not have apps yet.
	Dev bool `json:"dev,omitempty"`

	ForkChange
}

// A ForkChange has the settings of a fork that can change later. Nil fields stay as they are, or get their defaults.
type ForkChange struct {
	TTL    *Duration     `json:"ttl,omitempty"`    // from now until the fork expires, even if it's in use; 0: never
	Public *bool         `json:"public,omitempty"` // its routes have no password
	Allow  *[]EgressRule `json:"allow,omitempty"`  // its outgoing connections; by default, those in the parent's settings for forks

	DefaultTTL  bool `json:"default_ttl,omitempty"`  // it expires 7 days after its last use, like a new fork without a TTL
	NewPassword bool `json:"new_password,omitempty"` // replace its password, and end its visitors' logins
}

// Validate returns an ErrInvalid if the TTL is too short, or ambiguous.
func (c ForkChange) Validate() error {
	if c.DefaultTTL && c.TTL != nil {
		return Invalid("a fork has one lifetime: leave out either ttl or default_ttl")
	}
	if ttl := time.Duration(valueOrZero(c.TTL)); ttl != 0 && ttl < MinForkTTL {
		return Invalid("a fork can't expire after %s: use %s or more, or never", ttl, MinForkTTL)
	}
	return nil
}

// A ForkStatus is a fork with its current state.
type ForkStatus struct {
	Name string `json:"name"` // of its project
	Fork

	Progress  string       `json:"progress,omitempty"`  // what the brain is doing, until the fork is ready or has failed
	Operation string       `json:"operation,omitempty"` // the ID of the operation that is creating or refreshing it
	URLs      []string     `json:"urls"`                // of all its apps
	Allow     []EgressRule `json:"allow"`               // the outgoing connections that it may make
	Waiting   string       `json:"waiting,omitempty"`   // why an instance of a ready fork doesn't run
	Asleep    bool         `json:"asleep,omitempty"`    // all of its running instances sleep
	Stopped   bool         `json:"stopped,omitempty"`   // all of its apps were stopped, by a user or for its parent's quota

	Public   bool   `json:"public,omitempty"`   // its routes have no password
	Password string `json:"password,omitempty"` // for the user "fork"; only for editors, and never in lists
}

// ForkSettings are a project's settings for its forks. The zero value has the defaults.
type ForkSettings struct {
	// Variables has the sorted names of the variables that differ in forks. The brain keeps their values elsewhere.
	Variables []string `json:"variables,omitempty"`

	// Share names the variables whose values forks keep although they were generated, and that the builds of forks get unmasked.
	Share []string `json:"share,omitempty"`

	// Secrets maps the name of a secret to another secret of the project, whose content it has in forks.
	Secrets map[string]string `json:"secrets,omitempty"`

	Scrub []AppCommand `json:"scrub,omitempty"` // run in order, with the parent's code, before anything else sees the data
	Skip  []string     `json:"skip,omitempty"`  // volumes and directories that start empty, by name or path
	Allow []EgressRule `json:"allow,omitempty"` // the outgoing connections that new forks may make

	Previews PreviewSettings `json:"previews,omitzero"`
	Rehearse bool            `json:"rehearse,omitempty"` // deploys and automatic updates run on a fork first
}

// An AppCommand runs in a container of an app.
type AppCommand struct {
	App     string   `json:"app"`                      // without the project
	Command []string `json:"command" secret:"command"` // a program with arguments
}

// Validate returns an ErrInvalid unless c has an app and a command.
func (c AppCommand) Validate() error {
	const maxBytes = 16 << 10

	size := 0
	for _, arg := range c.Command {
		size += len(arg)
	}
	switch {
	case !isDNSLabel(c.App):
		return Invalid("invalid app %s for a command: name an app without its project, such as db", quote(c.App))
	case size == 0 || size+len(c.Command) > maxBytes || slices.ContainsFunc(c.Command, hasNUL):
		return Invalid("the command for %s must have 1 to %d bytes of text: put a longer script into the image", c.App, maxBytes)
	}
	return nil
}

// PreviewSettings say which branches get a fork. The zero value means none.
type PreviewSettings struct {
	Branches []string `json:"branches,omitempty"` // patterns such as feature/*
	Max      int      `json:"max,omitempty"`      // how many previews can exist at once; 0: 10
	Data     bool     `json:"data,omitempty"`     // previews get the parent's data, variables and secrets
	Public   bool     `json:"public,omitempty"`   // their routes have no password
}

// Validate returns an ErrInvalid unless s can be stored.
func (s ForkSettings) Validate() error {
	if max(len(s.Scrub), len(s.Skip), len(s.Allow), len(s.Previews.Branches), len(s.Secrets), len(s.Share)) > maxForkSettings {
		return Invalid("the settings for forks have too many commands, volumes, variables, secrets, rules or patterns: use at most %d of each",
			maxForkSettings)
	}
	if n := s.Previews.Max; n < 0 || n > MaxForks {
		return Invalid("a project can't have %d previews: use 1 to %d", n, MaxForks)
	}

	for _, text := range slices.Concat(s.Skip, s.Share, s.Previews.Branches) {
		if text == "" || len(text) > MaxPathBytes || slices.ContainsFunc([]rune(text), isControl) {
			return Invalid("invalid name %s in the settings for forks: use 1 to %d printable characters", quote(text), MaxPathBytes)
		}
	}
	for _, pattern := range s.Previews.Branches {
		if _, err := path.Match(pattern, ""); err != nil {
			return Invalid("invalid pattern %s for branches: use a name with wildcards, such as feature/*", quote(pattern))
		}
	}

	for _, c := range s.Scrub {
		if err := c.Validate(); err != nil {
			return err
		}
	}
	return nil
}

// A ForkSettingsChange changes ForkSettings. Nil fields stay as they are.
type ForkSettingsChange struct {
	Set   map[string]string `json:"set,omitempty" secret:"value"` // the values that variables have in new forks
	Unset []string          `json:"unset,omitempty"`              // the variables that no longer differ

	Secrets map[string]string `json:"secrets,omitempty"` // added to ForkSettings.Secrets; an empty value removes an entry

	Scrub    *[]AppCommand    `json:"scrub,omitempty"`    // replaces all commands
	Skip     *[]string        `json:"skip,omitempty"`     // replaces the list
	Share    *[]string        `json:"share,omitempty"`    // replaces the list
	Allow    *[]EgressRule    `json:"allow,omitempty"`    // replaces all rules
	Previews *PreviewSettings `json:"previews,omitempty"` // replaces all settings for previews
	Rehearse *bool            `json:"rehearse,omitempty"` // see ForkSettings
}

// Apply returns s after the change.
func (c ForkSettingsChange) Apply(s ForkSettings) ForkSettings {
	names := slices.AppendSeq(slices.Clone(s.Variables), maps.Keys(c.Set))
	s.Variables = sortedUnique(slices.DeleteFunc(names, func(name string) bool { return slices.Contains(c.Unset, name) }))

	secrets := maps.Collect(maps.All(s.Secrets))
	maps.Copy(secrets, c.Secrets)
	maps.DeleteFunc(secrets, func(_, other string) bool { return other == "" })
	s.Secrets = nil
	if len(secrets) > 0 {
		s.Secrets = secrets
	}

	s.Scrub = *cmp.Or(c.Scrub, &s.Scrub)
	s.Skip = *cmp.Or(c.Skip, &s.Skip)
	s.Share = *cmp.Or(c.Share, &s.Share)
	s.Allow = *cmp.Or(c.Allow, &s.Allow)
	s.Previews = *cmp.Or(c.Previews, &s.Previews)
	s.Rehearse = *cmp.Or(c.Rehearse, &s.Rehearse)
	return s
}

// QuotaOwner returns the project whose quota p counts against: a fork's parent, or p itself.
func (p Project) QuotaOwner() string {
	if p.Fork != nil {
		return p.Fork.Parent
	}
	return p.Name
}

// LimitGroup returns the name under which a project counts against the limits that protect brains and routers. parent is empty unless
// the project is a fork. All forks of a project share one name, so that more forks give nobody more, and take nothing from production.
func LimitGroup(project, parent string) string {
	if parent == "" {
		return project
	}
	return parent + "'s forks"
}

// A ForkIndex knows the parent of each fork. It is safe for concurrent use. The zero value has no forks, and so does nil.
type ForkIndex struct{ forks sync.Map }

// Update records whether p is a fork.
func (x *ForkIndex) Update(p Project) {
	if p.Fork == nil {
		x.forks.Delete(p.Name)
		return
	}
	x.forks.Store(p.Name, p.Fork)
}

// Parent returns the parent of a fork, or "" for any other project.
func (x *ForkIndex) Parent(project string) string {
	if f := x.fork(project); f != nil {
		return f.Parent
	}
	return ""
}

// LimitGroup is the function LimitGroup for any project.
func (x *ForkIndex) LimitGroup(project string) string { return LimitGroup(project, x.Parent(project)) }

// hasParentsSecrets reports whether a project is a fork whose apps may still have their parent's variables, or data that isn't scrubbed.
func (x *ForkIndex) hasParentsSecrets(project string) bool {
	f := x.fork(project)
	return f != nil && (f.State == ForkCreating || f.State == ForkRefreshing || f.State == ForkStarting)
}

func (x *ForkIndex) fork(project string) *Fork {
	if x == nil {
		return nil
	}
	value, _ := x.forks.Load(project)
	f, _ := value.(*Fork)
	return f
}

// ProjectsAndForks returns who.Projects, followed by the sorted forks that who has access to through them. It's empty for
// a principal with all projects.
func (who Principal) ProjectsAndForks() []string {
	if who.Forks == nil || len(who.Projects) == 0 {
		return who.Projects
	}

	var forks []string
	for key := range who.Forks.forks.Range {
		if name := key.(string); who.HasProject(name) && !slices.Contains(who.Projects, name) {
			forks = append(forks, name)
		}
	}
	slices.Sort(forks)
	return slices.Concat(who.Projects, forks)
}
