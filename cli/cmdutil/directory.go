package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply/source"
)

var (
	// quietVerbs don't say which project they took: they change nothing, or their output is another program's.
	quietVerbs = strings.Fields(`list show status logs events explain revisions routes open export config-files connections dump snapshots
		backups kept check exec ssh cp shell tunnel`)

	// strictVerbs never take a name outside the directory's project. Otherwise they would overwrite or delete a namesake, for example when
	// they are repeated.
	strictVerbs = strings.Fields(`create launch-droplet submit-lrp submit-task add set bind remove prune import restore rollback forget`)
)

// A directoryScope is what the working directory means for one command. It only looks at files and asks the cluster when that matters.
type directoryScope struct {
	ctx             context.Context
	isQuiet         bool
	isStrict        bool
	hasOtherObjects bool // a name may mean a task, a schedule or a service

	directory func() source.Directory
	project   func() string // of the directory; empty: none
	client    func() (*client.Client, error)

	found     sync.Map // by full name: whether it exists
	announced sync.Map // by text
}

// EnterDirectory lets the working directory choose the project for cmd.
func (st *Streams) EnterDirectory(cmd *cobra.Command) {
	if st.FindDirectory == nil {
		return
	}

	name := commandName(cmd)
	isAbout := func(kind string) bool { return strings.Contains(cmd.Use, kind) }
	s := &directoryScope{
		ctx:             cmp.Or(cmd.Context(), context.Background()),
		isQuiet:         slices.Contains(quietVerbs, cmd.Name()),
		isStrict:        slices.Contains(strictVerbs, cmd.Name()) && !strings.HasPrefix(name, "domain "),
		hasOtherObjects: isAbout("TASK") || isAbout("SCHEDULE") || isAbout("SERVICE") || isAbout("DATABASE"),
		directory:       sync.OnceValue(func() source.Directory { return st.FindDirectory(st) }),
		client:          sync.OnceValues(Client),
	}

	preparesDeploy := strings.HasPrefix(name, "env ") || name == "database add" || name == "service add"
	s.project = sync.OnceValue(func() string { return s.findProject(preparesDeploy) })
	st.here = s
}

func (s *directoryScope) findProject(preparesDeploy bool) string {
	d := s.directory()
	if d.Project == "" || d.IsRecorded {
		return d.Project
	}

	facts, err := s.askAbout(d.Project, preparesDeploy)
	if err != nil { // the command will probably fail, too, and otherwise mustn't act on another project
		return d.Project
	}
	return d.ProjectGiven(facts, preparesDeploy)
}

func (s *directoryScope) askAbout(project string, preparesDeploy bool) (facts source.ClusterFacts, _ error) {
	c, err := s.client()
	if err != nil {
		return facts, err
	}
	projects, err := c.Projects(s.ctx)
	facts.HasProject = slices.ContainsFunc(projects, func(p app.Project) bool { return p.Name == project })
	if err != nil || facts.HasProject || !preparesDeploy {
		return facts, err
	}

	who, err := c.Session(s.ctx)
	facts.UserProjects = who.Projects
	facts.HasApp = s.lookUp(project) == exists
	return facts, err
}

// DirectoryProject returns the project of the working directory. It's "" if there is none but the default one, or the user has chosen one.
func (st *Streams) DirectoryProject() string {
	if st.here == nil || st.CurrentProject() != "" || st.here.project() == app.DefaultProject {
		return ""
	}
	return st.here.project()
}

// TakeDirectoryProject is DirectoryProject for a command that is going to act on it, and tells the user.
func (st *Streams) TakeDirectoryProject() string {
	project := st.DirectoryProject()
	if project != "" {
		st.announce("Project %s, from this directory.", project)
	}
	return project
}

// ProjectHere returns the project of a command that acts on a whole one: CurrentProject, or else DirectoryProject. It may be "".
func (st *Streams) ProjectHere() string {
	return cmp.Or(st.CurrentProject(), st.TakeDirectoryProject())
}

// ProjectOfFiles is ProjectHere for a command whose result is for the directory's next deploy. As for that deploy, the target's project
// doesn't count if the directory has its own, and otherwise must not contradict an earlier deploy.
func (st *Streams) ProjectOfFiles() (string, error) {
	chosen := st.CurrentProject()
	isOfTarget := chosen != "" && st.Project == "" && os.Getenv("LATTICE_PROJECT") == ""
	if !isOfTarget || st.here == nil {
		return cmp.Or(st.ProjectHere(), app.DefaultProject), nil
	}

	d := st.here.directory()
	if d.IsOwn {
		return cmp.Or(st.here.project(), chosen), nil
	}
	if !d.IsRecorded || d.Project == chosen {
		return chosen, nil
	}
	return "", &Failure{
		Code: ExitSyntax,
		Err:  fmt.Errorf("this directory was deployed to the project %s, but your project is now %s", d.Project, chosen),
		Hint: fmt.Sprintf("add --project %s or --project %s", d.Project, chosen),
	}
}

// projectFor returns the project of a name that the user has typed without one.
func (st *Streams) projectFor(name string) string {
	project := st.DirectoryProject()
	if project == "" || st.here.isStrict || strings.ContainsAny(name, "*?[") {
		return st.ProjectHere()
	}

	if st.here.lookUp(app.JoinName(name, project)) == missing && st.here.lookUp(name) == exists {
		st.announce("This directory's project %s has no %s, so it's the one in the project %s.", project, name, app.DefaultProject)
		return app.DefaultProject
	}
	return st.ProjectHere()
}

type existence int

const (
	unknown existence = iota
	missing
	exists
)

func (s *directoryScope) lookUp(full string) existence {
	if known, ok := s.found.Load(full); ok {
		return known.(existence)
	}
	c, err := s.client()
	if err != nil {
		return unknown
	}

	_, err = c.App(s.ctx, full)
	if s.hasOtherObjects && errors.Is(err, app.ErrNotFound) {
		err = s.findOtherObject(c, full)
	}

	result := unknown
	if err == nil {
		result = exists
	} else if errors.Is(err, app.ErrNotFound) {
		result = missing
	}
	s.found.Store(full, result)
	return result
}

// findOtherObject returns nil if there is a task, a schedule or a service with a name.
func (s *directoryScope) findOtherObject(c *client.Client, full string) error {
	if _, err := c.Task(s.ctx, full); !errors.Is(err, app.ErrNotFound) {
		return err
	}
	if _, err := c.Schedule(s.ctx, full); !errors.Is(err, app.ErrNotFound) {
		return err
	}

	services, err := c.Services(s.ctx) // a single one would come with its credentials
	if err != nil || slices.ContainsFunc(services, func(x app.Service) bool { return x.Name == full }) {
		return err
	}
	return app.ErrNotFound
}

// announce says once what the directory has chosen, if the command changes something.
func (st *Streams) announce(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if _, isRepeated := st.here.announced.LoadOrStore(text, true); !isRepeated && !st.here.isQuiet {
		st.Info("%s", text)
	}
}
