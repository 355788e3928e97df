package cloudfoundry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"lattice/app"
)

// keptTasks is how many tasks of an app are remembered.
const keptTasks = 100

// A taskRecord is a task that runs an app's code.
type taskRecord struct {
	GUID      string
	App       string // GUID
	Number    int    // among the tasks of the app, from 1
	Name      string // as typed
	Task      string // unique name of the Lattice task
	Command   string
	User      string `json:",omitempty"`
	Droplet   string // GUID
	MemoryMB  int
	DiskMB    int
	CreatedAt time.Time
	Metadata  metadata
}

// tasksOf returns the tasks of an app, newest first.
func (s *Server) tasksOf(a cfApp) []taskRecord {
	all := s.tasks.where(func(t taskRecord) bool { return t.App == a.GUID })
	slices.SortFunc(all, func(x, y taskRecord) int { return y.Number - x.Number })
	return all
}

// taskState returns the state of a task, and why it failed.
func taskState(t app.Task) (state, reason string) {
	switch {
	case t.State == app.Completed && t.Cancelled:
		return "FAILED", "task was cancelled"
	case t.State == app.Completed && t.Failed:
		return "FAILED", t.Reason
	case t.State == app.Completed:
		return "SUCCEEDED", ""
	case t.Cancelled:
		return "CANCELING", ""
	case t.State == app.Pending && t.Reason != "": // else it is about to be placed
		return "PENDING", ""
	}

	return "RUNNING", ""
}

type taskResource struct {
	common
	Number   int     `json:"sequence_id"`
	Command  string  `json:"command"`
	State    string  `json:"state"`
	MemoryMB int     `json:"memory_in_mb"`
	DiskMB   int     `json:"disk_in_mb"`
	LogRate  int     `json:"log_rate_limit_in_bytes_per_second"`
	User     *string `json:"user"`
	Droplet  string  `json:"droplet_guid"`
	Result   struct {
		FailureReason *string `json:"failure_reason"`
	} `json:"result"`
}

func (c *call) taskResource(t taskRecord, now app.Task) taskResource {
	state, reason := taskState(now)
	r := taskResource{
		common: c.newCommon("tasks", t.GUID, t.Name, t.CreatedAt, cmp.Or(now.EndedAt, now.StartedAt), t.Metadata,
			paths{"app": "apps/" + t.App, "cancel": "tasks/" + t.GUID + "/actions/cancel", "droplet": "droplets/" + t.Droplet},
			relationships{"app": to(t.App)}),
		Number:   t.Number,
		Command:  t.Command,
		State:    state,
		MemoryMB: t.MemoryMB,
		DiskMB:   t.DiskMB,
		User:     nullable(t.User),
		Droplet:  t.Droplet,
		LogRate:  fromLogRateLimit(now.App.LogRateLimit),
	}
	r.Result.FailureReason = nullable(reason)
	return r
}

// A taskRequest creates a task.
type taskRequest struct {
	User     string   `json:"user"` // empty: the process's
	Name     string   `json:"name"`
	Command  string   `json:"command"`
	MemoryMB int      `json:"memory_in_mb"`
	LogRate  *int     `json:"log_rate_limit_in_bytes_per_second"` // nil: the template's, or no limit
	DiskMB   int      `json:"disk_in_mb"`
	Metadata metadata `json:"metadata"`
	Droplet  string   `json:"droplet_guid"`
	Template struct{ Process struct{ GUID string } }
}

func (c *call) createTask() (any, error) {
	var in taskRequest
	a, err := c.pathApp()
	if err := cmp.Or(c.decode(&in), err); err != nil {
		return nil, err
	}

	next := a.next()
	b := c.buildWith(a, next.Image)
	if in.Droplet != "" {
		if b, err = c.stagedDroplet(a, in.Droplet); err != nil {
			return nil, err
		}
		next.Image = b.Image
	} else if a.Change.Image == nil {
		next.Image = next.PinnedImage() // its tag may have moved on
	}

	if in.Template.Process.GUID == "" {
		next.LogRateLimit = nil
	}

	if in.Template.Process.GUID == a.GUID {
		in.Command = cmp.Or(in.Command, startCommand(next), b.Command)
	} else if guid := in.Template.Process.GUID; guid != "" {
		p, err := first(a.processes, "Process", func(p cfApp) bool { return p.GUID == guid })
		if err != nil {
			return nil, err
		}

		own := p.next()
		in.Command = cmp.Or(in.Command, processCommand(p, b))
		next.MemoryMB = own.MemoryMB
		next.DiskMB = own.DiskMB
		next.User = own.User
		next.LogRateLimit = own.LogRateLimit
	}

	if in.LogRate != nil {
		next.LogRateLimit = toLogRateLimit(*in.LogRate)
	}

	switch {
	case next.Image == "":
		return nil, unprocessable("Task must have a droplet. Assign current droplet to app.")
	case in.Command == "":
		return nil, unprocessable("Command can't be blank: say what the task runs")
	}

	if err := c.record(&a, func(rec *appRecord) { rec.Tasks++ }); err != nil {
		return nil, err
	}

	t := taskRecord{
		GUID:      app.NewGUID(),
		App:       a.GUID,
		Number:    a.Tasks,
		Command:   in.Command,
		Droplet:   b.Droplet,
		CreatedAt: time.Now(),
		Metadata:  in.Metadata,
		MemoryMB:  cmp.Or(in.MemoryMB, next.MemoryMB),
		DiskMB:    cmp.Or(in.DiskMB, next.DiskMB),
		User:      cmp.Or(in.User, next.User),
	}
	t.Name = cmp.Or(in.Name, fmt.Sprintf("%08x", t.CreatedAt.UnixNano()&0xffffffff))
	short, project := app.SplitName(a.App)
	t.Task = app.JoinName(app.TaskName(short+"-task"), project)
	spec := next.Spec
	spec.User = b.containerUser(t.User)
	spec.Ports = nil
	spec.Command = cmp.Or(b.Launcher, a.Launcher).command(in.Command)
	spec.Args = nil
	if spec.Env, err = c.taskEnvironment(a); err != nil {
		return nil, err
	}

	from, _ := c.packages.get(b.Package)
	ctx, err := c.withLogin(from.Username, from.Password)
	if err != nil {
		return nil, err
	}

	c.release()
	spec.MemoryMB = t.MemoryMB
	spec.DiskMB = t.DiskMB
	spec.Check = app.Check{Type: app.CheckNone}
	spec.Startup = nil
	spec.Readiness = nil

	now, err := c.lattice.CreateTask(ctx, app.Task{
		Name:        t.Task,
		App:         app.App{Name: t.Task, Spec: spec},
		TaskOptions: app.TaskOptions{TTL: app.Duration(7 * 24 * time.Hour)},
	})
	if err != nil {
		return nil, err
	}
	if err := c.tasks.put(t.GUID, t); err != nil {
		return nil, err
	}

	for _, old := range c.tasksOf(a)[min(keptTasks, len(c.tasksOf(a))):] {
		if err := c.tasks.delete(old.GUID); err != nil {
			return nil, err
		}
	}
	return c.taskResource(t, now), nil
}

func (c *call) listTasks() (any, error) {
	apps, err := c.wantedApps()
	if err != nil {
		return nil, err
	}

	running, err := c.lattice.Tasks(c.r.Context())
	if err != nil {
		return nil, err
	}

	var all []taskResource
	for _, a := range apps {
		for _, t := range c.tasksOf(a) {
			i := slices.IndexFunc(running, func(r app.Task) bool { return r.Name == t.Task })
			if i < 0 || !c.matches("sequence_ids", strconv.Itoa(t.Number)) {
				continue // Lattice deletes finished tasks after a while
			}
			if state, _ := taskState(running[i]); c.matches("states", state) {
				all = append(all, c.taskResource(t, running[i]))
			}
		}
	}

	return pageOf(c, all)
}

func (c *call) pathTask() (taskRecord, app.Task, error) {
	t, ok := c.tasks.get(c.r.PathValue("task"))
	if !ok {
		return t, app.Task{}, notFound("Task")
	}
	now, err := c.lattice.Task(c.r.Context(), t.Task)
	if errors.Is(err, app.ErrNotFound) {
		err = notFound("Task")
	}
	return t, now, err
}

func (c *call) showTask() (any, error) {
	t, now, err := c.pathTask()
	if err != nil {
		return nil, err
	}
	return c.taskResource(t, now), nil
}

func (c *call) changeTask() (any, error) {
	var in struct{ Metadata metadata }
	t, now, err := c.pathTask()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	t.Metadata = t.Metadata.merge(in.Metadata)
	return c.taskResource(t, now), c.tasks.put(t.GUID, t)
}

func (c *call) cancelTask() (any, error) {
	t, now, err := c.pathTask()
	if err != nil {
		return nil, err
	}
	now, err = c.lattice.CancelTask(c.r.Context(), now.Name)
	if err != nil {
		return nil, err
	}
	return c.taskResource(t, now), nil
}

// awaitTask returns a task of Lattice when it has ended, or after hold at most.
func (c *call) awaitTask(name string, hold time.Duration) (app.Task, error) {
	t, err := c.lattice.Task(c.r.Context(), name)
	if err == nil && t.State != app.Completed && hold > 0 {
		c.release()
		ctx, cancel := context.WithTimeout(c.r.Context(), hold)
		defer cancel()

		err = c.lattice.WatchTask(ctx, name, func(now app.Task) error {
			if t = now; t.State == app.Completed {
				return errDone
			}
			return nil
		})
		if err == errDone || ctx.Err() != nil {
			err = nil
		}
	}

	return t, err
}
