package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxOriginBytes limits all texts of a ComposeOrigin together.
const MaxOriginBytes = 64 << 10

// A ComposeOrigin records which Compose service an app was made from, so that 'ltc compose' can describe the service
// without the files. Changing the origin doesn't replace containers.
type ComposeOrigin struct {
	Service       string   `json:"service,omitempty"`        // the name in the file, which may have dots and upper-case letters
	ContainerName string   `json:"container_name,omitempty"` // empty: see App.ContainerName
	Image         string   `json:"image,omitempty"`          // the name of a built image in the files, if different from Spec.Image
	Files         []string `json:"files,omitempty"`          // absolute paths on the machine of App.AppliedFrom

	Labels map[string]string `json:"labels,omitempty" secret:"value"` // labels for proxies can contain passwords

	DependsOn []ComposeDependency `json:"depends_on,omitempty"` // sorted by name

	Schedules []JobSchedule `json:"schedules,omitempty"` // when it runs, if the file has it as a job

	// OneOff marks a container of 'compose run', which runs once, alongside the service's own containers.
	OneOff     bool `json:"one_off,omitempty"`
	AutoRemove bool `json:"auto_remove,omitempty"` // the brain removes the one-off container on exit
	// Attached makes the cell keep the container's first output for a sessions.KindAttach. The container's input is
	// closed when that session ends.
	Attached bool `json:"attached,omitempty"`
}

// MaxJobSchedules limits the length of ComposeOrigin.Schedules.
const MaxJobSchedules = 8

// A JobSchedule is an entry in the triggers of a Compose job.
type JobSchedule struct {
	Cron     string `json:"cron"`           // as in Schedule
	TimeZone string `json:"zone,omitempty"` // likewise
}

// JobSchedules returns the schedules that run a as a job, without their status. The first has the app's name, and the others NAME-at2 and
// so on. Their tasks have the rights that all editors of the project have.
func (a *App) JobSchedules() (all []Schedule) {
	short, project := SplitName(a.Name)
	for i, times := range a.Origin.Schedules {
		s := Schedule{Name: a.Name, Cron: times.Cron, TimeZone: times.TimeZone, Concurrency: ForbidConcurrent}
		if i > 0 {
			s.Name = JoinName(fmt.Sprintf("%s-at%d", short, i+1), project)
		}

		s.Task.As = a.Name
		s.Task.App.Command = a.Command
		s.Task.App.Args = a.Args
		s = s.WithDefaults()
		s.Task.Owner = Owner{Project: project}
		s.Task.Restricted = true
		s.Job = a.Name
		all = append(all, s)
	}
	return all
}

// A ComposeDependency is an entry in the depends_on of a service.
type ComposeDependency struct {
	Service   string `json:"service"`            // the name in the file
	Condition string `json:"condition"`          // as in the file, such as service_healthy
	Optional  bool   `json:"optional,omitempty"` // the file says required: false
	Restart   bool   `json:"restart,omitempty"`  // restarting the dependency also restarts this service
}

// AwaitsCompletion reports whether the dependency is a job that has to end, such as a migration.
func (d ComposeDependency) AwaitsCompletion() bool {
	return d.Condition == "service_completed_successfully"
}

func (o ComposeOrigin) String() string {
	if o.Service == "" {
		return "none"
	}

	text := fmt.Sprintf("%s in %s", o.Service, cmp.Or(strings.Join(o.Files, ", "), "a Compose file"))
	for _, s := range o.Schedules {
		text += ", run at " + strings.TrimSpace(s.Cron+" "+s.TimeZone)
	}
	return text
}

// ServiceName returns the name of the app's Compose service, or else the app's name without the project.
func (a *App) ServiceName() string {
	name, _ := SplitName(a.Name)
	return cmp.Or(a.Origin.Service, name)
}

// IsOneShot reports whether one of the apps of its project waits until a has completed, as for a migration.
func (a *App) IsOneShot(project []App) bool {
	isAwaited := func(d ComposeDependency) bool { return d.Service == a.ServiceName() && d.AwaitsCompletion() }
	return slices.ContainsFunc(project, func(other App) bool { return slices.ContainsFunc(other.Origin.DependsOn, isAwaited) })
}

// ContainerName returns Docker Compose's name for the instance with the given zero-based index: the file's
// container_name, or PROJECT-SERVICE-NUMBER, where the number counts from 1.
func (a *App) ContainerName(index int) string {
	if a.Origin.ContainerName != "" && index == 0 {
		return a.Origin.ContainerName
	}
	return fmt.Sprintf("%s-%s-%d", ProjectOf(a.Name), a.ServiceName(), index+1)
}

func (p *problems) origin(o ComposeOrigin) {
	names := append([]string{o.Service, o.ContainerName, o.Image}, o.Files...)
	for _, d := range o.DependsOn {
		names = append(names, d.Service, d.Condition)
	}

	for _, s := range o.Schedules {
		names = append(names, s.Cron, s.TimeZone)
	}
	if len(o.Schedules) > MaxJobSchedules {
		p.add("the job has %d schedules: the limit is %d", len(o.Schedules), MaxJobSchedules)
	}

	size := len(strings.Join(names, " "))
	for name, value := range o.Labels {
		size += len(name) + len(value) + 1
	}

	if size > MaxOriginBytes {
		p.add("the service's names, files and labels have %d bytes: the limit is %d", size, MaxOriginBytes)
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.ContainsFunc(name, isControl) }) {
		p.add("the names of the service, its container and its files can't contain control characters")
	}
}
