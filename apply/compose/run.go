package compose

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
	"lattice/internal/safefs"
)

// An Override holds the changes that the options of 'compose run' make to a service. Zero values change nothing, except
// as noted.
type Override struct {
	Service    string
	Command    []string
	Entrypoint *string // split into words as by a shell; also clears the service's command
	User, Dir  string

	Env      []string // NAME=VALUE, or NAME to take the value from the project's variables
	EnvFiles []string // files with further variables
	Labels   []string // NAME=VALUE

	CapAdd, CapDrop []string
	Volumes         []string // in the short syntax; relative paths start at BaseDir
	BaseDir         string   // absolute

	ServicePorts bool     // otherwise Publish replaces the service's ports
	Publish      []string // in the short syntax

	TTY, StdinOpen bool // replace the service's settings
}

// applyOverride changes a service whose variables are resolved. Errors are app.ErrInvalid.
func (l *projectLoader) applyOverride(project *types.Project, o Override) error {
	s := project.Services[o.Service]
	s.Tty = o.TTY
	s.StdinOpen = o.StdinOpen
	s.User = cmp.Or(o.User, s.User)
	s.WorkingDir = cmp.Or(o.Dir, s.WorkingDir)

	if o.Entrypoint != nil {
		if err := s.Entrypoint.DecodeMapstructure(*o.Entrypoint); err != nil {
			return app.Invalid("--entrypoint: %s", err)
		}
		s.Entrypoint, s.Command = append(types.ShellCommand{}, s.Entrypoint...), nil // even an empty entrypoint replaces the image's
	}
	if len(o.Command) > 0 {
		s.Command = o.Command
	}

	without := func(all, some []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(some, name) })
	}
	s.CapAdd = without(slices.Concat(s.CapAdd, o.CapAdd), o.CapDrop)
	s.CapDrop = append(without(s.CapDrop, o.CapAdd), o.CapDrop...)

	for _, text := range o.Labels {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return app.Invalid("invalid label %s: write NAME=VALUE", text)
		}
		s.Labels = s.Labels.Add(name, value)
	}

	if err := o.setEnvironment(l.reader, &s, project.Environment); err != nil {
		return err
	}
	if err := o.setPorts(&s); err != nil {
		return err
	}
	if err := l.addVolumes(project, &s, o); err != nil {
		return err
	}
	project.Services[o.Service] = s
	return nil
}

func (o Override) setEnvironment(reader *safefs.Reader, s *types.ServiceConfig, vars types.Mapping) error {
	given := types.NewMappingWithEquals(o.Env).Resolve(vars.Resolve).RemoveEmpty().ToMapping()
	for _, file := range o.EnvFiles {
		more, err := ReadEnvFile(reader, o.absolute(file), given.Resolve)
		if err != nil {
			return app.Invalid("--env-from-file: %s", err)
		}
		maps.Copy(more, given)
		given = more
	}

	s.Environment = types.MappingWithEquals{}.OverrideBy(s.Environment).OverrideBy(given.ToMappingWithEquals())
	return nil
}

func (o Override) setPorts(s *types.ServiceConfig) error {
	if !o.ServicePorts {
		s.Ports = nil
	}

	for _, text := range o.Publish {
		ports, err := types.ParsePortConfig(text)
		if err != nil {
			return app.Invalid("--publish %s: %s", text, err)
		}
		s.Ports = append(s.Ports, ports...)
	}
	return nil
}

// addVolumes adds the volumes of o to s, replacing any volumes at the same paths.
func (l *projectLoader) addVolumes(project *types.Project, s *types.ServiceConfig, o Override) error {
	for _, text := range o.Volumes {
		v, err := format.ParseVolume(text)
		if err != nil {
			return app.Invalid("--volume %s: %s", text, err)
		}
		if _, declared := project.Volumes[v.Source]; v.Type == types.VolumeTypeVolume && v.Source != "" && !declared {
			// As in Docker, the volume doesn't belong to the project, and so survives 'down --volumes'.
			setKey((*map[string]types.VolumeConfig)(&project.Volumes), v.Source, types.VolumeConfig{Name: v.Source, External: true})
		}

		if v.Type == types.VolumeTypeBind {
			// The shell turns $PWD/out into an absolute path, which still means the directory beside the file.
			if rel, err := filepath.Rel(project.WorkingDir, v.Source); err == nil && !filepath.IsLocal(rel) {
				l.recordSource(text)
			}
			v.Source = o.absolute(v.Source)
		}
		s.Volumes = append(slices.DeleteFunc(s.Volumes, func(old types.ServiceVolumeConfig) bool { return old.Target == v.Target }), v)
	}

	return nil
}

func (o Override) absolute(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(o.BaseDir, path)
}

// dropInherited removes from pre_start hooks the values that the loader has copied from their services. In Docker
// Compose, a hook uses the image's user and directory, unless the hook itself says otherwise. The service's variables
// are added when the hook runs.
func (l *projectLoader) dropInherited(project *types.Project) {
	for _, s := range project.Services {
		for i := range s.PreStart {
			h := &s.PreStart[i]
			if !l.hookValues["user="+h.User] {
				h.User = ""
			}
			if !l.hookValues["working_dir="+h.WorkingDir] {
				h.WorkingDir = ""
			}

			maps.DeleteFunc(h.Environment, func(name string, value *string) bool {
				own := s.Environment[name]
				return own != nil && value != nil && *own == *value
			})
		}
	}
}

// preStart converts the hooks that run in their own containers.
func (c converter) preStart() (hooks []app.Hook) {
	for _, h := range c.service.PreStart {
		if h.PerReplica {
			c.addUnsupported("pre_start: per_replica: hooks run once for the whole service, as in Docker Compose: remove it")
		}
		hook := c.hooks("pre_start", []types.ServiceHook{{
			Command:     h.Command,
			User:        h.User,
			Privileged:  h.Privileged,
			WorkingDir:  h.WorkingDir,
			Environment: h.Environment,
		}})[0]
		if h.Image != c.service.Image && (c.service.Image != "" || h.Image != c.project.Name+"-"+c.service.Name) { // the loader's default
			hook.Image = h.Image
		}
		hooks = append(hooks, hook)
	}

	return hooks
}
