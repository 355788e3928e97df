package app

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"lattice/app/human"
)

// ErrQuota is returned when a change needs more than a quota allows.
var ErrQuota = fmt.Errorf("quota exceeded: %w", ErrInvalid)

// A Quota limits the resources that a project can use. A nil field has no limit; 0 allows nothing.
type Quota struct {
	MemoryMB  *int `json:"memory_mb,omitempty"` // MiB; the sum of the memory limits of Instances
	Instances *int `json:"instances,omitempty"` // of apps that aren't stopped, and tasks and builds that haven't ended
	Volumes   *int `json:"volumes,omitempty"`   // named volumes, including unused volumes
	VolumeMB  *int `json:"volume_mb,omitempty"` // MiB; the sum of the size limits of Volumes, which must all have a limit
	ImageMB   *int `json:"image_mb,omitempty"`  // MiB; images and uploaded files in the cluster's registry
}

// A SharedQuota limits the total usage of all projects whose shared quota has the same name, like the quota of an
// organization in Cloud Foundry.
type SharedQuota struct {
	Name string `json:"name"` // empty if there is no shared quota
	Quota
}

// QuotaUsage is the resource usage that counts against a Quota.
type QuotaUsage struct {
	MemoryMB  int `json:"memory_mb"` // sum of the memory limits, in MiB
	Instances int `json:"instances"` // including tasks and builds
	Volumes   int `json:"volumes"`   // named volumes

	// Unlimited is the number of instances without a memory limit. Each is counted at the project's default limit, and
	// under a memory quota their number can't grow.
	Unlimited int `json:"unlimited,omitempty"`

	VolumeMB         int `json:"volume_mb,omitempty"`         // sum of the size limits of volumes, in MiB
	UnlimitedVolumes int `json:"unlimited_volumes,omitempty"` // how many of the volumes have no size limit

	ImageMB int `json:"image_mb,omitempty"` // images and uploaded files in the cluster's registry, in MiB
}

func (u QuotaUsage) plus(o QuotaUsage) QuotaUsage {
	return QuotaUsage{
		u.MemoryMB + o.MemoryMB, u.Instances + o.Instances, u.Volumes + o.Volumes, u.Unlimited + o.Unlimited,
		u.VolumeMB + o.VolumeMB, u.UnlimitedVolumes + o.UnlimitedVolumes, u.ImageMB + o.ImageMB,
	}
}

// IsSet reports whether q limits anything.
func (q Quota) IsSet() bool { return q != Quota{} }

func (q Quota) validate() error {
	for _, limit := range []*int{q.MemoryMB, q.Instances, q.Volumes, q.VolumeMB, q.ImageMB} {
		if limit != nil && *limit < 0 {
			return Invalid("invalid quota %d: use 0 or more", *limit)
		}
	}
	return nil
}

// HasQuota reports whether any quota applies to p.
func (p Project) HasQuota() bool { return p.Quota.IsSet() || p.SharedQuota.IsSet() }

// DefaultLimitMB returns the default memory limit, in MiB, for the apps and tasks of p, or 0 if p has no memory quota.
func (p Project) DefaultLimitMB() int {
	if p.Quota.MemoryMB == nil && p.SharedQuota.MemoryMB == nil {
		return 0
	}
	return cmp.Or(p.DefaultMemoryMB, DefaultMemoryMB)
}

// CheckQuotas decides whether the usage of projects, keyed by name, may change from before to after. The error is an
// ErrQuota if any usage grows and ends up beyond a limit. A project that is over quota can therefore stay the same or
// shrink.
func CheckQuotas(projects []Project, before, after map[string]QuotaUsage) error {
	for _, p := range projects {
		if before[p.Name] == after[p.Name] {
			continue
		}

		raise := func(flag string, to any) string {
			return fmt.Sprintf("run 'ltc project quota %s --%s %v'", p.Name, flag, to)
		}
		if err := p.Quota.check("the project "+p.Name, raise, before[p.Name], after[p.Name]); err != nil {
			return err
		}

		var sumBefore, sumAfter QuotaUsage
		for _, o := range projects {
			if p.SharedQuota.IsSet() && o.SharedQuota.Name == p.SharedQuota.Name {
				sumBefore = sumBefore.plus(before[o.Name])
				sumAfter = sumAfter.plus(after[o.Name])
			}
		}

		raise = func(string, any) string { return "raise the organization's quota" }
		if err := p.SharedQuota.check("the organization of the project "+p.Name, raise, sumBefore, sumAfter); err != nil {
			return err
		}
	}

	return nil
}

// check is CheckQuotas for a single quota of owner. raise says how an admin changes a limit.
func (q Quota) check(owner string, raise func(flag string, to any) string, before, after QuotaUsage) error {
	for _, r := range []struct {
		name, unit, flagUnit, remedy string
		limit                        *int
		before, after                int
	}{
		{"memory", " MiB", "M", "use less memory, stop something", q.MemoryMB, before.MemoryMB, after.MemoryMB},
		{"instances", "", "", "scale down, stop something", q.Instances, before.Instances, after.Instances},
		{"volumes", "", "", "remove volumes that you no longer need ('ltc volumes' lists them)", q.Volumes, before.Volumes, after.Volumes},
		{"volume-size", " MiB", "M", "lower the size limits of volumes, remove some", q.VolumeMB, before.VolumeMB, after.VolumeMB},
	} {
		if r.limit != nil && r.after > *r.limit && r.after > r.before {
			return quotaError(fmt.Sprintf("%s uses %d%s of its %s quota of %d%[3]s, and this needs %[6]d%[3]s more: %[7]s, or ask an admin to %s",
				owner, r.before, r.unit, strings.TrimSuffix(r.name, "s"), *r.limit, r.after-r.before, r.remedy,
				raise(r.name, fmt.Sprint(r.after, r.flagUnit))))
		}
	}

	if q.MemoryMB != nil && after.Unlimited > before.Unlimited {
		return quotaError(owner + " has a memory quota, and this could start instances without a memory limit: " +
			"give the app a limit, and try again when its rollout has ended")
	}
	if q.VolumeMB != nil && after.UnlimitedVolumes > before.UnlimitedVolumes {
		return quotaError(owner + " has a quota for the size of its volumes, and this would leave one without a limit: " +
			"give it one, or set one for all with 'ltc volume set --project PROJECT --size SIZE'")
	}
	return nil
}

// CheckImageQuota returns an ErrQuota if p, whose images take used bytes, may not store the additional bytes. A change
// that adds nothing is always allowed.
func (p Project) CheckImageQuota(used, more int64) error {
	if p.Quota.ImageMB == nil || more <= 0 {
		return nil
	}
	limit := min(int64(*p.Quota.ImageMB), math.MaxInt64>>20) << 20
	if used+more <= limit {
		return nil
	}

	return quotaError(fmt.Sprintf("the project %s uses %s of its image quota of %s, and this needs at least %s more: "+
		"delete unused images with 'ltc image prune --project %[1]s --unused 0s' (add --pushed to include tagged ones), "+
		"or ask an admin to raise the quota", p.Name, human.Size(used), human.Size(limit), human.Size(more)))
}

// A Headroom is the additional capacity that some projects may use on the cells. The amounts can be negative.
type Headroom struct {
	Owner               string // of the quota, for messages
	Projects            []string
	MemoryMB, Instances int // math.MaxInt: no limit
}

// Headrooms returns a Headroom for each quota of projects. asked is the requested usage, and held is the total usage on
// the cells, both keyed by project. held includes instances that are stopping, draining or being replaced, which no
// quota refuses. The total may reach twice the quota, so that all apps can be updated at once.
func Headrooms(projects []Project, asked, held map[string]QuotaUsage) (all []Headroom) {
	add := func(q Quota, owner string, names []string) {
		var sumAsked, sumHeld QuotaUsage
		for _, name := range names {
			sumAsked = sumAsked.plus(asked[name])
			sumHeld = sumHeld.plus(held[name])
		}

		left := func(limit *int, asked, held int) int {
			if limit == nil {
				return math.MaxInt
			}
			return 2*min(max(*limit, asked), math.MaxInt/2) - held // asked is more if the quota was lowered
		}

		all = append(all, Headroom{
			owner, names, left(q.MemoryMB, sumAsked.MemoryMB, sumHeld.MemoryMB), left(q.Instances, sumAsked.Instances, sumHeld.Instances),
		})
	}

	members := map[string][]string{}
	for _, p := range projects {
		members[p.SharedQuota.Name] = append(members[p.SharedQuota.Name], p.Name)
	}

	for _, p := range projects {
		if p.Quota.IsSet() {
			add(p.Quota, "the project "+p.Name, []string{p.Name})
		}
		if names := members[p.SharedQuota.Name]; p.SharedQuota.IsSet() && names[0] == p.Name {
			add(p.SharedQuota.Quota, "its organization", names)
		}
	}
	return all
}

type quotaError string

func (e quotaError) Error() string { return string(e) }
func (e quotaError) Unwrap() error { return ErrQuota }

// A QuotaCounter adds up the usage of projects. Requested resources count whether or not anything runs yet, so the
// scheduler's own actions never increase the usage. The extra instances of a rollout or a drain don't count; see
// Headrooms for their limit.
type QuotaCounter struct {
	ForksApart bool // a fork's usage is listed under its own name, and not added to its parent's

	ClusterSettings VolumeSettings // for the sizes of volumes

	projects map[string]Project
	usage    map[string]QuotaUsage
	wanted   map[VolumeKey]int // by the key for index 0: for how many indices the volume is needed
	wantedMB map[VolumeKey]int // by the same key: the highest size limit that the volume may get; 0: no limit
	existing []StoredVolume
}

// NewQuotaCounter returns a counter for projects with the given settings, by name.
func NewQuotaCounter(projects map[string]Project) *QuotaCounter {
	return &QuotaCounter{projects: projects, usage: map[string]QuotaUsage{}, wanted: map[VolumeKey]int{}, wantedMB: map[VolumeKey]int{}}
}

// AddApp counts the highest usage that an app can reach without another change: at the current revision, at the
// revision from, to which a rollout may return, or as currently placed. from is nil if there is no such rollout.
// placedMB has the memory limit of each placed index, in MiB.
func (c *QuotaCounter) AddApp(a, from *App, placedMB map[int]int) {
	project := c.quotaOwner(a.Name)
	n := a.Instances            // also while a feature is disabled, because enabling it asks no quota
	if a.Stopped && a.Compose { // its containers are kept, but take no memory
		c.usage[project] = c.usage[project].plus(QuotaUsage{Instances: c.demand(a, n).Instances})
		return
	}

	if a.Stopped {
		n = 0
	}
	largest := a.MemoryMB
	if from != nil {
		largest = max(largest, from.MemoryMB)
		from = new(*from)
		from.VolumeSettings = a.VolumeSettings // they aren't part of a revision
	}

	withLeftovers := func(spec *App, n int) QuotaUsage { // an instance of a third revision stays while its replacement fails
		u := c.demand(spec, n)
		for index, mb := range placedMB {
			if index < n && mb > largest && spec.MemoryMB > 0 {
				u.MemoryMB += mb - spec.MemoryMB
			}
		}
		return u
	}

	u := withLeftovers(a, n)
	if from != nil {
		back := withLeftovers(from, a.Rollout.InstancesAfterFailure(n))
		u.MemoryMB = max(u.MemoryMB, back.MemoryMB)
		u.Unlimited = max(u.Unlimited, back.Unlimited)
	}

	placed := 0
	for index, mb := range placedMB {
		if index < n {
			placed += mb
		}
	}

	u.MemoryMB = max(u.MemoryMB, placed)
	c.usage[project] = c.usage[project].plus(u)
}

// AddTask counts a task or build. Completed tasks are ignored.
func (c *QuotaCounter) AddTask(t *Task) {
	project := c.quotaOwner(t.Name)
	if t.State != Completed {
		c.usage[project] = c.usage[project].plus(c.demand(&t.App, 1))
	}
}

// AddVolume counts an existing volume. Volumes that are being removed are ignored.
func (c *QuotaCounter) AddVolume(v StoredVolume) {
	if !v.Removing {
		c.existing = append(c.existing, v)
	}
}

// demand returns the usage of n instances of spec. Their volumes are recorded in c rather than returned.
func (c *QuotaCounter) demand(spec *App, n int) QuotaUsage {
	for _, v := range spec.NamedVolumes() {
		key := v.Key(spec.Name, 0)
		indices := n
		if v.Shared {
			indices = min(n, 1)
		}
		c.wanted[key] = max(c.wanted[key], indices)
		mb := c.sizeMB(StoredVolume{VolumeKey: key, AppSettings: spec.SettingsFor(StoredVolume{VolumeKey: key})})
		if other, ok := c.wantedMB[key]; !ok || mb == 0 || (other != 0 && mb > other) {
			c.wantedMB[key] = mb
		}
	}

	project := c.quotaOwner(spec.Name)
	if spec.MemoryMB == 0 {
		return QuotaUsage{MemoryMB: n * c.projects[project].DefaultLimitMB(), Instances: n, Unlimited: n}
	}
	return QuotaUsage{MemoryMB: n * spec.MemoryMB, Instances: n}
}

// quotaOwner returns the project for which something with a unique name counts.
func (c *QuotaCounter) quotaOwner(name string) string {
	project := ProjectOf(name)
	if c.ForksApart {
		return project
	}
	return cmp.Or(c.projects[project].QuotaOwner(), project)
}

func (c *QuotaCounter) sizeMB(v StoredVolume) int {
	return c.projects[ProjectOf(v.Owner())].VolumePolicy(v, c.ClusterSettings, false).SizeMB
}

// Usage returns the totals by project, and can be called only once.
func (c *QuotaCounter) Usage() map[string]QuotaUsage {
	add := func(k VolumeKey, n, mb int) {
		project := c.quotaOwner(k.Owner())
		u := QuotaUsage{Volumes: n, VolumeMB: n * mb}
		if mb == 0 {
			u.UnlimitedVolumes = n
		}
		c.usage[project] = c.usage[project].plus(u)
	}

	for key, indices := range c.wanted {
		add(key, indices, c.wantedMB[key])
	}

	seen := map[VolumeKey]bool{}
	for _, v := range c.existing {
		if seen[v.VolumeKey] { // a copy that replaces it
			continue
		}

		seen[v.VolumeKey] = true
		add(v.VolumeKey, 1, c.sizeMB(v))
		for _, key := range slices.Compact([]VolumeKey{v.VolumeKey, v.Before}) {
			index := key.Index
			key.Index = 0
			if index < c.wanted[key] { // it needn't be created
				add(key, -1, c.wantedMB[key])
			}
		}
	}

	return c.usage
}
