package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxOriginBytes limits all texts of a ComposeOrigin together.
const MaxOriginBytes = 64 << 10

// A ComposeOrigin says which Compose service an app was made from, so that 'ltc compose' can describe it without the
// files. Changing it makes no new containers.
type ComposeOrigin struct {
	Service       string   `json:"service,omitempty"`        // the name in the file, which may have dots and upper-case letters
	ContainerName string   `json:"container_name,omitempty"` // empty: see App.ContainerName
	Image         string   `json:"image,omitempty"`          // its name in the files, if it was built and Spec.Image is another
	Files         []string `json:"files,omitempty"`          // absolute paths on the machine of App.AppliedFrom

	Labels map[string]string `json:"labels,omitempty" secret:"value"` // labels for proxies can contain passwords

	DependsOn []ComposeDependency `json:"depends_on,omitempty"` // sorted by name

	// OneOff marks a container of 'compose run'. It runs once, beside the service's own.
	OneOff     bool `json:"one_off,omitempty"`
	AutoRemove bool `json:"auto_remove,omitempty"` // the brain removes the one-off container when it has ended
	Attached   bool `json:"attached,omitempty"`    // its cell keeps its first output for a sessions.KindAttach, whose end closes its input
}

// A ComposeDependency is an entry in the depends_on of a service.
type ComposeDependency struct {
	Service   string `json:"service"`            // the name in the file
	Condition string `json:"condition"`          // as in the file, such as service_healthy
	Optional  bool   `json:"optional,omitempty"` // the file says required: false
	Restart   bool   `json:"restart,omitempty"`  // restarting that service restarts this one
}

func (o ComposeOrigin) String() string {
	if o.Service == "" {
		return "none"
	}
	return fmt.Sprintf("%s in %s", o.Service, cmp.Or(strings.Join(o.Files, ", "), "a Compose file"))
}

// ServiceName returns the name of the app's Compose service, or else its name without the project.
func (a *App) ServiceName() string {
	name, _ := SplitName(a.Name)
	return cmp.Or(a.Origin.Service, name)
}

// ContainerName returns what Docker Compose would call the instance with an index, which counts from 0: the file's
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
