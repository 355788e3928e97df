package cloudfoundry

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// Records stores small values. They are written to disk before a method returns.
type Records interface {
	Records() (map[string][]byte, error)
	PutRecord(key string, value []byte) error
	DeleteRecord(key string) error
}

// tables has what only Cloud Foundry's clients know, by GUID.
type tables struct {
	orgs      table[orgRecord]
	spaces    table[spaceRecord]
	apps      table[appRecord]
	packages  table[packageRecord]
	builds    table[buildRecord]
	tasks     table[taskRecord]
	routes    table[routeRecord]
	domains   table[domainRecord]
	roles     table[roleRecord]
	quotas    table[quotaRecord]
	groups    table[securityGroup]
	services  table[serviceRecord]
	envGroups table[envGroup]    // running and staging
	retired   table[string]      // the organisation of a deleted space, by project
	diego     table[diegoRecord] // by app or task
	fresh     table[freshDomain]
	refusals  table[[]time.Time] // of SSH logins, by app; the newest last
	deleted   table[usageApp]
	upgrades  table[bool] // the steps that are done, by name
}

// load reads the tables.
func (s *Server) load() error {
	all, err := s.cfg.Records.Records()
	if err != nil {
		return fmt.Errorf("read the records of Cloud Foundry's API: %w", err)
	}
	s.setOwners()
	s.orgs.open("org", s, all)
	s.spaces.open("space", s, all)
	s.apps.open("app", s, all)
	s.packages.open("package", s, all)
	s.builds.open("build", s, all)
	s.tasks.open("task", s, all)
	s.routes.open("route", s, all)
	s.domains.open("domain", s, all)
	s.roles.open("role", s, all)
	s.quotas.open("quota", s, all)
	s.groups.open("security-group", s, all)
	s.services.open("service", s, all)
	s.envGroups.open("environment", s, all)
	s.retired.open("retired", s, all)
	s.diego.open("diego", s, all)
	s.fresh.open("fresh", s, all)
	s.refusals.open("ssh-refusals", s, all)
	s.deleted.open("deleted-app", s, all)
	s.upgrades.open("upgrade", s, all)
	return nil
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
	minRowBytes   = 1 << 10  // what a row counts at least
)

// A charge is how many bytes a row counts, and for whom.
type charge struct {
	owner string
	bytes int
}

// A table is a map that is also on disk. It is safe for concurrent use. Rows are values: callers
// must not change the maps and lists in them.
type table[T any] struct {
	prefix string
	store  Records
	owner  func(T) string // nil: rows have no owner, and only each one's size is limited

	mu   sync.RWMutex // also held while a row is written
	rows map[string]T
	used map[string]int // bytes, by owner

	charges sync.Map // by GUID; changed under mu, but the owner functions of other tables read it without
}

// open takes the rows of the table from all records. It leaves out those it can't read.
func (t *table[T]) open(kind string, s *Server, all map[string][]byte) {
	t.prefix, t.store, t.rows, t.used = kind+"/", s.cfg.Records, map[string]T{}, map[string]int{}
	for key, value := range all {
		guid, ours := strings.CutPrefix(key, t.prefix)
		if !ours {
			continue
		}
		var row T
		if err := json.Unmarshal(value, &row); err != nil {
			s.cfg.Log.Error("can't read a record of Cloud Foundry's API", "record", key, "err", err)
			continue
		}
		t.rows[guid] = row
		t.setCharge(guid, t.newCharge(row, value))
	}
}

func (t *table[T]) newCharge(row T, encoded []byte) charge {
	if t.owner == nil {
		return charge{}
	}
	return charge{t.owner(row), max(len(encoded), minRowBytes)}
}

// chargeOf returns the charge of a row, or the zero value if there is none.
func (t *table[T]) chargeOf(guid string) charge {
	v, _ := t.charges.Load(guid)
	c, _ := v.(charge)
	return c
}

// setCharge replaces the charge of a row. The caller holds t.mu.
func (t *table[T]) setCharge(guid string, c charge) {
	old := t.chargeOf(guid)
	t.used[c.owner] += c.bytes
	if t.used[old.owner] -= old.bytes; t.used[old.owner] == 0 {
		delete(t.used, old.owner)
	}
	if t.charges.Store(guid, c); c.bytes == 0 {
		t.charges.Delete(guid)
	}
}

func (t *table[T]) get(guid string) (T, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	row, ok := t.rows[guid]
	return row, ok
}

// all returns the rows in the order of their GUIDs.
func (t *table[T]) all() []T { return t.where(func(T) bool { return true }) }

// where is all for the rows that are wanted.
func (t *table[T]) where(wanted func(T) bool) []T {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var guids []string
	for guid, row := range t.rows {
		if wanted(row) {
			guids = append(guids, guid)
		}
	}
	slices.Sort(guids)
	rows := make([]T, len(guids))
	for i, guid := range guids {
		rows[i] = t.rows[guid]
	}
	return rows
}

// update stores what change makes of a row, which is the zero value if there is none.
func (t *table[T]) update(guid string, change func(*T) error) (T, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	row := t.rows[guid]
	if err := change(&row); err != nil {
		return row, err
	}
	value, err := json.Marshal(row)
	c := t.newCharge(row, value)
	if more := c.bytes - t.chargeOf(guid).bytes; len(value) > maxRowBytes || more > 0 && t.used[c.owner]+more > maxOwnerBytes {
		return row, unprocessable("A space can have %d MiB of records of the kind %s, and each can have %d MiB: "+
			"delete some, or use fewer variables and annotations.", maxOwnerBytes>>20, strings.TrimSuffix(t.prefix, "/"), maxRowBytes>>20)
	}
	if err == nil {
		err = t.store.PutRecord(t.prefix+guid, value)
	}
	if err != nil {
		return row, err
	}
	t.rows[guid] = row
	t.setCharge(guid, c)
	return row, nil
}

func (t *table[T]) put(guid string, row T) error {
	_, err := t.update(guid, func(to *T) error { *to = row; return nil })
	return err
}

func (t *table[T]) delete(guid string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.rows[guid]; !ok {
		return nil
	}
	if err := t.store.DeleteRecord(t.prefix + guid); err != nil {
		return err
	}
	delete(t.rows, guid)
	t.setCharge(guid, charge{})
	return nil
}

// deleteWhere deletes the rows that are wanted.
func (t *table[T]) deleteWhere(wanted func(T) bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for guid, row := range t.rows {
		if !wanted(row) {
			continue
		}
		if err := t.store.DeleteRecord(t.prefix + guid); err != nil {
			return err
		}
		delete(t.rows, guid)
		t.setCharge(guid, charge{})
	}
	return nil
}

// metadata is what clients attach to a resource.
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
	Quota     string // GUID; empty: the default one
	Metadata  metadata
	CreatedAt time.Time
}

// A spaceRecord belongs to a project that got its organisation, or its name, from a client.
type spaceRecord struct {
	GUID      string
	Name      string
	Org       string // GUID
	Project   string
	Quota     string // GUID; empty: none
	NoSSH     bool
	Egress    string   // the limit that security groups have set for the project, see egressText
	Domains   []string // those that the project was given, see giveDomains
	Metadata  metadata
	CreatedAt time.Time
}

// An appRecord belongs to an app that was made, or changed, by a client.
type appRecord struct {
	GUID       string
	Name       string // as typed, unlike the Lattice app's name
	App        string // unique name of the Lattice app
	Started    bool   // the Lattice app exists, unless somebody has removed it
	CreatedAt  time.Time
	UpdatedAt  time.Time
	Since      time.Time // when the Lattice app was created; another one of its name has nothing to do with this record
	Pushed     bool      // made by a client, and not with ltc
	Lifecycle  string    // docker, buildpack or cnb
	Buildpacks []string
	Stack      string
	Droplet    string // GUID of the current one; empty: none
	Tasks      int    // how many tasks it ever had
	Metadata   metadata
	Change     appChange // waits for the next start

	Launcher        launcher // of Droplet
	ProcessMetadata metadata
	NoSSH           bool
	GroupEnv        []string           // variables of the Lattice app that come from the running environment group
	Policies        []policy           // that let other apps connect to it
	Deployments     []deploymentRecord // the newest last
	Edits           []edit             // the newest last

	BuildMetadata    metadata // of the build that stands for an image from ltc
	RevisionMetadata map[uint64]metadata
	BindingMetadata  map[string]metadata // by service
}

// An appChange is a change of an app that takes effect when it starts the next time. Nil fields
// change nothing.
type appChange struct {
	Image        *string            `json:",omitempty"`
	Pull         bool               `json:",omitempty"` // ask the registry again what the image's tag refers to
	Username     string             `json:",omitempty"` // for the image's registry
	Password     []byte             `json:",omitempty"` // encrypted
	Command      *string            `json:",omitempty"` // for a shell; defaults to the image's command
	Exec         *[2][]string       `json:",omitempty"` // command and arguments of an earlier revision, unless Command is set
	Env          map[string]*string `json:",omitempty"` // nil values remove a variable
	User         *string            `json:",omitempty"` // empty: the image's
	MemoryMB     *int               `json:",omitempty"`
	DiskMB       *int               `json:",omitempty"`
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
	if c.Readiness != nil {
		a.Readiness = c.Readiness
	}
	if c.Exec != nil {
		a.Command, a.Args = c.Exec[0], c.Exec[1]
	}
	if c.Command != nil {
		a.Command, a.Args = l.command(*c.Command), nil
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

// A packageRecord is what an app was pushed from.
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
}

// A buildRecord is a build, and the droplet it made.
type buildRecord struct {
	GUID            string
	App             string // GUID
	Package         string // GUID; empty: the droplet was uploaded
	Droplet         string // GUID; empty: none yet
	Task            string // of Lattice that builds the image; empty: there was nothing to build
	Image           string // what the droplet is
	State           string // AWAITING_UPLOAD, STAGING, STAGED or FAILED
	User            string // who asked for it
	Launcher        launcher
	Command         string // that the image has, if it is known
	Buildpacks      []string
	Access          app.AccessRules `json:",omitzero"` // that its source asks for
	DropletMetadata metadata
	Error           string `json:",omitempty"`
	CreatedAt       time.Time
	Metadata        metadata
}
