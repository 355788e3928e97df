package cloudfoundry

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

// tables holds the records that only Cloud Foundry's clients use, by GUID.
type tables struct {
	orgs      records[orgRecord]
	spaces    records[spaceRecord]
	apps      records[appRecord]
	packages  records[packageRecord]
	builds    records[buildRecord]
	tasks     records[taskRecord]
	routes    records[routeRecord]
	domains   records[domainRecord]
	roles     records[roleRecord]
	quotas    records[quotaRecord]
	groups    records[securityGroup]
	services  records[serviceRecord]
	envGroups records[envGroup]    // running and staging
	retired   records[string]      // the organisation of a deleted space, by project
	diego     records[diegoRecord] // by app or task
	fresh     records[freshDomain]
	refusals  records[[]time.Time] // of SSH logins, by app; the newest last
	deleted   records[usageApp]
}

// load reads the tables.
func (s *Server) load() error {
	s.setOwners()
	return errors.Join(
		s.orgs.open("org", s),
		s.spaces.open("space", s),
		s.apps.open("app", s),
		s.packages.open("package", s),
		s.builds.open("build", s),
		s.tasks.open("task", s),
		s.routes.open("route", s),
		s.domains.open("domain", s),
		s.roles.open("role", s),
		s.quotas.open("quota", s),
		s.groups.open("security-group", s),
		s.services.open("service", s),
		s.envGroups.open("environment", s),
		s.retired.open("retired", s),
		s.diego.open("diego", s),
		s.fresh.open("fresh", s),
		s.refusals.open("ssh-refusals", s),
		s.deleted.open("deleted-app", s),
	)
}

// setOwners says whose rows are, in the tables that others than admins can add to.
func (s *Server) setOwners() {
	ofApp := func(guid string) string {
		if name, ok := s.names.m.Load(guid); ok {
			return app.ProjectOf(name.(string))
		}
		return s.apps.chargeOf(guid).owner
	}

	s.apps.owner = func(r appRecord) string { return app.ProjectOf(r.App) }
	s.packages.owner = func(r packageRecord) string { return ofApp(r.App) }
	s.builds.owner = func(r buildRecord) string { return ofApp(r.App) }
	s.tasks.owner = func(r taskRecord) string { return ofApp(r.App) }
	s.routes.owner = func(r routeRecord) string { return r.Space }
	s.services.owner = func(r serviceRecord) string { return r.Project }
	s.diego.owner = func(r diegoRecord) string { return app.ProjectOf(r.Name) }
	s.fresh.owner = func(r freshDomain) string { return r.User }
	s.deleted.owner = func(r usageApp) string { return r.Space }
}

// Limits of a table.
const (
	maxRowBytes   = 2 << 20
	maxOwnerBytes = 16 << 20 // of all rows of a space or user
	minRowBytes   = 1 << 10  // the minimum size charged for a row
)

// A charge is how many bytes a row counts, and for whom.
type charge struct {
	owner string
	bytes int
}

// records is a table whose rows are limited for each owner. It is safe for concurrent use. Rows are values: callers
// must not change the maps and lists in them.
type records[T any] struct {
	kind  string
	rows  *table.Table[T]
	owner func(T) string // nil: rows have no owner, and only each one's size is limited

	mu   sync.Mutex     // guards used; held while a row is written
	used map[string]int // bytes, by owner

	charges sync.Map // by GUID; changed under mu, but the owner functions of other tables read it without
}

// open loads the rows, skipping any that are unreadable.
func (t *records[T]) open(kind string, s *Server) (err error) {
	t.kind = kind
	t.used = map[string]int{}
	if t.rows, err = table.Open[T](s.cfg.Records, "records/"+kind); err != nil {
		return fmt.Errorf("read the records of Cloud Foundry's API: %w", err)
	}

	for _, guid := range t.rows.Damaged() {
		s.cfg.Log.Error("can't read a record of Cloud Foundry's API", "record", kind+"/"+guid)
	}
	for guid, row := range t.rows.All() {
		value, _ := json.Marshal(row) // it was JSON
		t.setCharge(guid, t.newCharge(row, value))
	}
	return nil
}

func (t *records[T]) newCharge(row T, encoded []byte) charge {
	if t.owner == nil {
		return charge{}
	}
	return charge{t.owner(row), max(len(encoded), minRowBytes)}
}

// chargeOf returns the charge of a row, or the zero value if there is none.
func (t *records[T]) chargeOf(guid string) charge {
	v, _ := t.charges.Load(guid)
	c, _ := v.(charge)
	return c
}

// setCharge replaces the charge of a row. The caller holds t.mu.
func (t *records[T]) setCharge(guid string, c charge) {
	old := t.chargeOf(guid)
	t.used[c.owner] += c.bytes
	t.used[old.owner] -= old.bytes
	if t.used[old.owner] == 0 {
		delete(t.used, old.owner)
	}

	t.charges.Store(guid, c)
	if c.bytes == 0 {
		t.charges.Delete(guid)
	}
}

func (t *records[T]) get(guid string) (T, bool) { return t.rows.Get(guid) }

// all returns the rows in the order of their GUIDs.
func (t *records[T]) all() []T { return t.where(func(T) bool { return true }) }

// where is all for the rows that are wanted.
func (t *records[T]) where(wanted func(T) bool) []T {
	found := t.find(wanted)
	rows := make([]T, 0, len(found))
	for _, guid := range slices.Sorted(maps.Keys(found)) {
		rows = append(rows, found[guid])
	}
	return rows
}

// find returns the rows that are wanted, by GUID.
func (t *records[T]) find(wanted func(T) bool) map[string]T {
	found := map[string]T{}
	for guid, row := range t.rows.Each {
		if wanted(row) {
			found[guid] = row
		}
	}
	return found
}

// update applies change to a row and stores the result. A missing row starts as the zero value.
func (t *records[T]) update(guid string, change func(*T) error) (T, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	row, _ := t.rows.Get(guid)
	if err := change(&row); err != nil {
		return row, err
	}

	value, err := json.Marshal(row)
	c := t.newCharge(row, value)
	if more := c.bytes - t.chargeOf(guid).bytes; len(value) > maxRowBytes || (more > 0 && t.used[c.owner]+more > maxOwnerBytes) {
		return row, unprocessable("A space can have %d MiB of records of the kind %s, and each can have %d MiB: "+
			"delete some, or use fewer variables and annotations.", maxOwnerBytes>>20, t.kind, maxRowBytes>>20)
	}

	if err != nil {
		return row, err
	}
	if err := t.rows.Put(guid, row); err != nil {
		return row, err
	}

	t.setCharge(guid, c)
	return row, nil
}

func (t *records[T]) put(guid string, row T) error {
	_, err := t.update(guid, func(to *T) error { *to = row; return nil })
	return err
}

func (t *records[T]) delete(guid string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.remove([]string{guid})
}

// deleteWhere deletes the rows that are wanted.
func (t *records[T]) deleteWhere(wanted func(T) bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.remove(slices.Collect(maps.Keys(t.find(wanted))))
}

// remove deletes rows, in writes that any store accepts. The caller holds t.mu.
func (t *records[T]) remove(guids []string) error {
	for some := range slices.Chunk(guids, 1000) {
		if err := t.rows.Delete(some...); err != nil {
			return err
		}
		for _, guid := range some {
			t.setCharge(guid, charge{})
		}
	}
	return nil
}

// metadata holds the labels and annotations that clients attach to a resource.
type metadata struct {
	Labels      map[string]*string `json:"labels"`
	Annotations map[string]*string `json:"annotations"`
}

// merge applies a change, in which null deletes a key.
func (m metadata) merge(change metadata) metadata {
	return metadata{mergeMap(m.Labels, change.Labels), mergeMap(m.Annotations, change.Annotations)}
}

func mergeMap(into, change map[string]*string) map[string]*string {
	out := maps.Clone(into)
	if out == nil {
		out = map[string]*string{}
	}

	for k, v := range change {
		if v == nil {
			delete(out, k)
		} else {
			out[k] = v
		}
	}
	return out
}

// An orgRecord is an organisation: a label of projects.
type orgRecord struct {
	GUID      string
	Name      string
	Quota     string // GUID; empty: the default quota
	Metadata  metadata
	CreatedAt time.Time
}

// A spaceRecord belongs to a project whose organization or name was set by a client.
type spaceRecord struct {
	GUID      string
	Name      string
	Org       string // GUID
	Project   string
	Quota     string // GUID; empty: no quota
	NoSSH     bool
	Egress    string   // the limit that security groups have set for the project, see egressText
	Domains   []string // the domains that the project was given, see giveDomains
	Metadata  metadata
	CreatedAt time.Time
}

// An appRecord belongs to an app that was made, or changed, by a client.
type appRecord struct {
	GUID       string
	Name       string // as typed, unlike the Lattice app's name
	App        string // unique name of the Lattice app
	Started    bool   // the Lattice app was created, but may have been removed since
	CreatedAt  time.Time
	UpdatedAt  time.Time
	Since      time.Time // when the Lattice app was created; another app with the same name is unrelated
	Pushed     bool      // made by a client, and not with ltc
	Lifecycle  string    // docker, buildpack or cnb
	Buildpacks []string
	Stack      string
	Droplet    string // GUID of the current droplet, if any
	Tasks      int    // how many tasks the app has ever had
	Metadata   metadata
	Change     appChange // waits for the next start

	Launcher        launcher // of Droplet
	ProcessMetadata metadata
	NoSSH           bool
	GroupEnv        []string           // variables of the Lattice app that come from the running environment group
	Policies        []policy           // the policies that let other apps connect to this app
	Deployments     []deploymentRecord // the newest last
	Edits           []edit             // the newest last

	// For processes besides web, see process_apps.go. Their Change keeps all their own settings.
	Parent    string `json:",omitempty"` // GUID of the app that this is a process of
	Type      string `json:",omitempty"` // such as worker
	Follows   uint64 `json:",omitempty"` // the revision of web that the process was last started with
	Unsettled bool   `json:",omitempty"` // the app's other processes may not have followed web yet

	ChangedBy app.Owner `json:",omitzero"` // while Unsettled: the user with whose rights the processes are updated

	BuildMetadata    metadata // of the build that stands for an image from ltc
	RevisionMetadata map[uint64]metadata
	BindingMetadata  map[string]metadata // by service
}

// An appChange is a change of an app that takes effect when it starts the next time. Nil fields
// change nothing.
type appChange struct {
	Image        *string            `json:",omitempty"`
	Pull         bool               `json:",omitempty"` // resolve the image's tag at the registry again
	Username     string             `json:",omitempty"` // for the image's registry
	Password     []byte             `json:",omitempty"` // encrypted
	Command      *string            `json:",omitempty"` // for a shell; defaults to the image's command
	Exec         *[2][]string       `json:",omitempty"` // command and arguments of an earlier revision, unless Command is set
	Env          map[string]*string `json:",omitempty"` // nil values remove a variable
	User         *string            `json:",omitempty"` // empty: the image's
	MemoryMB     *int               `json:",omitempty"`
	DiskMB       *int               `json:",omitempty"`
	LogRate      *int               `json:",omitempty"` // bytes a second, or unlimitedLogRate
	Access       *app.AccessRules   `json:",omitempty"`
	Check        *app.Check         `json:",omitempty"`
	Readiness    *app.Check         `json:",omitempty"`
	StartTimeout *app.Duration      `json:",omitempty"`
	Bindings     map[string]*string `json:",omitempty"` // binding names by service; nil values unbind

	// Until the first start, there is no Lattice app that these could change at once.
	Instances *int         `json:",omitempty"`
	Routing   *app.Routing `json:",omitempty"`
}

// isEmpty reports whether c changes nothing.
func (c appChange) isEmpty() bool { return c.equal(appChange{}) }

func (c appChange) equal(o appChange) bool { return reflect.DeepEqual(c, o) }

// applyTo makes the change.
func (c appChange) applyTo(a *app.App, l launcher) {
	set(&a.Image, c.Image)
	set(&a.User, c.User)
	set(&a.Access, c.Access)
	set(&a.MemoryMB, c.MemoryMB)
	set(&a.DiskMB, c.DiskMB)
	set(&a.Check, c.Check)
	set(&a.StartTimeout, c.StartTimeout)
	set(&a.Instances, c.Instances)
	set(&a.Routing, c.Routing)
	if c.LogRate != nil {
		a.LogRateLimit = toLogRateLimit(*c.LogRate)
	}
	if c.Readiness != nil {
		a.Readiness = c.Readiness
	}
	if c.Exec != nil {
		a.Command = c.Exec[0]
		a.Args = c.Exec[1]
	}
	if c.Command != nil {
		a.Command = l.command(*c.Command)
		a.Args = nil
	} else if c.Image != nil {
		a.Command = l.renewed(a.Command)
	}

	for _, service := range slices.Sorted(maps.Keys(c.Bindings)) {
		if name := c.Bindings[service]; name == nil {
			a.Unbind(service)
		} else {
			a.Bind(app.ServiceBinding{Service: service, Name: *name})
		}
	}

	a.Env = maps.Clone(a.Env)
	for name, value := range c.Env {
		switch {
		case value == nil:
			delete(a.Env, name)
		case a.Env == nil:
			a.Env = map[string]string{name: *value}
		default:
			a.Env[name] = *value
		}
	}
}

func set[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

// A packageRecord is the source or image that an app was pushed from.
type packageRecord struct {
	GUID      string
	App       string // GUID
	Type      string // docker or bits
	Image     string `json:",omitempty"`
	Username  string `json:",omitempty"`
	Password  []byte `json:",omitempty"` // encrypted
	State     string // AWAITING_UPLOAD or READY
	Checksum  string `json:",omitempty"` // SHA-256 of the ZIP file
	CreatedAt time.Time
	Metadata  metadata

	UploadedBy app.Owner `json:",omitzero"` // zero without a ZIP file, or if the user wasn't recorded
}

// A buildRecord is a build, and the droplet it made.
type buildRecord struct {
	GUID            string
	App             string // GUID
	Package         string // GUID; empty: the droplet was uploaded
	Droplet         string // GUID; empty until there is a droplet
	Task            string // of Lattice that builds the image; empty: there was nothing to build
	Image           string // the image that serves as the droplet
	State           string // AWAITING_UPLOAD, STAGING, STAGED or FAILED
	User            string // the user who requested the build
	Launcher        launcher
	Command         string // the image's command, if known
	Buildpacks      []string
	Access          app.AccessRules `json:",omitzero"` // the rules that the source asks for
	DropletMetadata metadata
	Error           string `json:",omitempty"`
	CreatedAt       time.Time
	Metadata        metadata

	Processes map[string]string `json:",omitempty"` // the commands of process types besides web

	Stack            string `json:",omitempty"` // in place of the app's
	MemoryMB, DiskMB int    `json:",omitempty"` // the limits of Task, or the requested limits until Task exists
}
