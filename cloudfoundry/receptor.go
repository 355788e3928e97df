package cloudfoundry

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply/manifest"
)

// Diego's Receptor API, as the Lattice of 2015 had it. A desired LRP is an app, and an actual LRP an
// instance.

func receptorRoutes() []route {
	return []route{
		{"GET /v1/desired_lrps", 200, viewer, (*call).listDesired},
		{"POST /v1/desired_lrps", 201, editor, (*call).createDesired},
		{"GET /v1/desired_lrps/{process}", 200, viewer, (*call).showDesired},
		{"PUT /v1/desired_lrps/{process}", 204, editor, (*call).changeDesired},
		{"DELETE /v1/desired_lrps/{process}", 204, editor, (*call).deleteDesired},
		{"GET /v1/actual_lrps", 200, viewer, (*call).listActual},
		{"GET /v1/actual_lrps/{process}", 200, viewer, (*call).listActual},
		{"GET /v1/actual_lrps/{process}/index/{index}", 200, viewer, (*call).showActual},
		{"DELETE /v1/actual_lrps/{process}/index/{index}", 204, editor, (*call).killActual},
		{"GET /v1/tasks", 200, viewer, (*call).listDiegoTasks},
		{"POST /v1/tasks", 201, editor, (*call).createDiegoTask},
		{"GET /v1/tasks/{task}", 200, viewer, (*call).showDiegoTask},
		{"POST /v1/tasks/{task}/cancel", 200, editor, (*call).cancelDiegoTask},
		{"DELETE /v1/tasks/{task}", 200, editor, (*call).deleteDiegoTask},
		{"GET /v1/cells", 200, viewer, (*call).listCells},
		{"GET /v1/domains", 200, viewer, (*call).listFresh},
		{"PUT /v1/domains/{domain}", 204, editor, (*call).markFresh},
		{"GET /v1/events", 200, viewer, (*call).streamLRPs},
		{"GET /v1/version", 200, viewer, (*call).showVersion},
	}
}

func (s *Server) addReceptorRoutes() {
	for _, to := range receptorRoutes() {
		serve := func(w http.ResponseWriter, r *http.Request) {
			_, token, _ := r.BasicAuth()
			c := s.newCall(w, r)
			defer c.release()
			if body, err := c.handle(to, cmp.Or(token, accessToken(r))); err != nil {
				status, name := receptorError(r, err)
				writeJSON(w, status, receptorProblem{name, err.Error()})
			} else {
				c.respond(to.status, body)
			}
		}
		s.receptor.HandleFunc(to.pattern, serve)
		s.receptor.HandleFunc(to.pattern+"/{$}", serve) // Receptor took a slash at the end of any path
	}
}

// A receptorProblem is an error in Receptor's format.
type receptorProblem struct {
	Name    string `json:"name"`
	Message string `json:"message"`
}

// ServeReceptor answers a request for Diego's Receptor API. https says whether the client used TLS; plain HTTP is only
// accepted from this machine.
func (s *Server) ServeReceptor(w http.ResponseWriter, r *http.Request, https bool) {
	switch {
	case !https && !IsLocal(r):
		writeJSON(w, http.StatusForbidden, receptorProblem{"Unauthorized", "plain HTTP only works on the brain's own machine: use https"})
	case r.Header.Get("Origin") != "": // browsers remember passwords, and send them for any page
		writeJSON(w, http.StatusForbidden, receptorProblem{"Unauthorized", "web pages can't use this API"})
	default:
		s.receptor.ServeHTTP(w, r)
	}
}

// IsLocal reports whether a request comes directly from this machine, and not through a local proxy.
func IsLocal(r *http.Request) bool {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || r.Header.Get("X-Forwarded-For")+r.Header.Get("Forwarded") != "" {
		return false
	}
	own, _ := r.Context().Value(http.LocalAddrContextKey).(interface{ AddrPort() netip.AddrPort })
	return peer.Addr().IsLoopback() || (own != nil && own.AddrPort().Addr().Unmap() == peer.Addr().Unmap())
}

// receptorError returns the status code and the name that Receptor has for an error.
func receptorError(r *http.Request, err error) (status int, name string) {
	missing := "DesiredLRPNotFound"
	exists := "DesiredLRPAlreadyExists"
	invalid := "InvalidLRP"
	conflict := "ResourceConflict"

	switch {
	case strings.Contains(r.Pattern, "/tasks"):
		missing = "TaskNotFound"
		exists = "TaskGuidAlreadyExists"
		invalid = "InvalidTask"
		if r.Method == http.MethodDelete {
			conflict = "TaskNotDeletable"
		}
	case strings.Contains(r.Pattern, "/actual_lrps"):
		missing, invalid = "ActualLRPIndexNotFound", "InvalidRequest"
	case strings.Contains(r.Pattern, "/domains"):
		invalid = "InvalidDomain"
	}

	if e, ok := errors.AsType[*apiError](err); ok {
		status = e.status
	}

	switch {
	case status == http.StatusUnauthorized, errors.Is(err, app.ErrUnauthorized) && !errors.Is(err, app.ErrForbidden):
		return http.StatusUnauthorized, "Unauthorized"
	case errors.Is(err, app.ErrForbidden):
		return http.StatusForbidden, "Unauthorized"
	case status == http.StatusBadRequest:
		return status, "InvalidJSON"
	case errors.Is(err, api.ErrTooManyRequests):
		return http.StatusTooManyRequests, "UnknownError"
	case isNotFound(err):
		return http.StatusNotFound, missing
	case errors.Is(err, app.ErrExists):
		return http.StatusConflict, exists
	case errors.Is(err, app.ErrConflict):
		return http.StatusConflict, conflict
	case status == http.StatusUnprocessableEntity, errors.Is(err, app.ErrInvalid), errors.Is(err, app.ErrImageUnavailable):
		return http.StatusBadRequest, invalid
	}

	return http.StatusInternalServerError, "UnknownError"
}

// A diegoRecord holds the properties of an app or task that only Receptor clients use.
type diegoRecord struct {
	Name       string
	Since      time.Time // when the app or task was created
	Domain     string
	Annotation string
}

const maxAnnotation = 10 << 10 // bytes

func (r diegoRecord) check() error {
	if checkName(r.Domain) != nil || len(r.Annotation) > maxAnnotation {
		return app.Invalid("a domain is required, and the annotation can have %d bytes", maxAnnotation)
	}
	return nil
}

// diegoOf returns the record of an app or task, or else a new record in the given domain.
func (s *Server) diegoOf(name string, since time.Time, domain string) diegoRecord {
	if r, ok := s.diego.get(name); ok && r.Since.Equal(since) {
		return r
	}
	return diegoRecord{Name: name, Since: since, Domain: domain}
}

// addDiego stores a record, and deletes the records of the user's apps and tasks that are gone.
func (c *call) addDiego(r diegoRecord) error {
	now := time.Now()
	apps, err := c.lattice.Apps(c.r.Context())
	tasks, err2 := c.lattice.Tasks(c.r.Context())
	if err := cmp.Or(c.diego.put(r.Name, r), err, err2); err != nil {
		return err
	}

	exists := map[string]bool{}
	for _, st := range apps {
		exists[st.App.Name] = true
	}

	for _, t := range tasks {
		exists[t.Name] = true
	}

	return c.diego.deleteWhere(func(o diegoRecord) bool {
		return c.hasProject(app.ProjectOf(o.Name)) && !exists[o.Name] && o.Since.Before(now)
	})
}

// A diegoContainer has the fields that desired LRPs and tasks have in common.
type diegoContainer struct {
	Domain      string          `json:"domain"`
	Annotation  string          `json:"annotation"`
	RootFS      string          `json:"rootfs"`
	Env         []diegoVariable `json:"env"`
	Action      diegoAction     `json:"action"`
	MemoryMB    int             `json:"memory_mb"`
	DiskMB      int             `json:"disk_mb"`
	CPUWeight   int             `json:"cpu_weight"`
	Privileged  bool            `json:"privileged"`
	LogGUID     string          `json:"log_guid"`
	LogSource   string          `json:"log_source"`
	MetricsGUID string          `json:"metrics_guid"`
}

type diegoVariable struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// A diegoAction runs a program.
type diegoAction struct {
	Run struct {
		Path   string          `json:"path"` // empty: the image's
		Args   []string        `json:"args"`
		Dir    string          `json:"dir"`
		User   string          `json:"user"`
		Env    []diegoVariable `json:"env"`
		Limits empty           `json:"resource_limits"`
	} `json:"run"`
}

// runAction returns the action for a command, which may be empty, with further arguments.
func runAction(command, args []string) (a diegoAction) {
	a.Run.Args = orEmpty(args)
	a.Run.Env = []diegoVariable{}
	if len(command) > 0 {
		a.Run.Path, a.Run.Args = command[0], slices.Concat(command, args)[1:]
	}
	return a
}

func newDiegoContainer(a app.App, r diegoRecord) diegoContainer {
	d := diegoContainer{
		Domain:      r.Domain,
		Annotation:  r.Annotation,
		RootFS:      rootFS(a.Image),
		Env:         []diegoVariable{},
		Action:      runAction(a.Command, a.Args),
		MemoryMB:    a.MemoryMB,
		DiskMB:      a.DiskMB,
		CPUWeight:   a.CPUWeight,
		Privileged:  a.Privileged,
		LogGUID:     a.Name,
		LogSource:   app.SourceApp,
		MetricsGUID: a.Name,
	}
	d.Action.Run.Dir = a.Dir
	d.Action.Run.User = a.User
	for _, name := range slices.Sorted(maps.Keys(a.Env)) {
		d.Env = append(d.Env, diegoVariable{name, a.Env[name]})
	}
	return d
}

// rootFS returns an image as docker://[HOST]/NAME[#TAG].
func rootFS(image string) string {
	if i := strings.LastIndexAny(image, ":/"); i >= 0 && image[i] == ':' && !strings.Contains(image, "@") {
		image = image[:i] + "#" + image[i+1:]
	}
	if host, _, ok := strings.Cut(image, "/"); !ok || (!strings.ContainsAny(host, ".:") && host != "localhost") {
		image = "/" + image
	}
	return "docker://" + image
}

// defaultDiegoDomain is the domain of apps and tasks made with ltc.
const defaultDiegoDomain = "lattice"

type diegoTask struct {
	diegoContainer
	GUID          string `json:"task_guid"`
	ResultFile    string `json:"result_file"`
	CallbackURL   string `json:"completion_callback_url"`
	Cell          string `json:"cell_id"`
	CreatedAt     int64  `json:"created_at"` // nanoseconds since 1970
	State         string `json:"state"`
	Failed        bool   `json:"failed"`
	FailureReason string `json:"failure_reason"`
	Result        string `json:"result"`
}

func (c *call) diegoTask(t app.Task) diegoTask {
	state, reason := taskState(t)
	return diegoTask{
		diegoContainer: newDiegoContainer(t.App, c.diegoOf(t.Name, t.CreatedAt, defaultDiegoDomain)),
		GUID:           t.Name,
		ResultFile:     t.ResultFile,
		CallbackURL:    t.CallbackURL,
		Cell:           t.Cell(),
		CreatedAt:      t.CreatedAt.UnixNano(),
		State:          string(t.State),
		Failed:         t.Failed || state == "FAILED",
		FailureReason:  reason,
		Result:         t.Result,
	}
}

func (c *call) listDiegoTasks() (any, error) {
	tasks, err := c.lattice.Tasks(c.r.Context())
	all := []diegoTask{}
	for _, t := range tasks {
		if body := c.diegoTask(t); c.matches("domain", body.Domain, "") {
			all = append(all, body)
		}
	}
	return all, err
}

func (c *call) showDiegoTask() (any, error) {
	t, err := c.lattice.Task(c.r.Context(), c.r.PathValue("task"))
	return c.diegoTask(t), err
}

func (c *call) createDiegoTask() (any, error) {
	var r diegoRecord
	if err := c.decode(&r); err != nil {
		return nil, err
	}

	t, _, err := manifest.ParseReceptorTask(c.body)
	if err != nil {
		return nil, app.Invalid("%v", err)
	}
	if err := r.check(); err != nil {
		return nil, app.Invalid("%v", err)
	}
	if t.Name == "" {
		return nil, app.Invalid("task_guid is missing: it becomes the task's name")
	}

	c.release()
	if t, err = c.lattice.CreateTask(c.r.Context(), t); err != nil {
		return nil, err
	}

	r.Name = t.Name
	r.Since = t.CreatedAt
	return nil, c.addDiego(r)
}

func (c *call) cancelDiegoTask() (any, error) {
	_, err := c.lattice.CancelTask(c.r.Context(), c.r.PathValue("task"))
	return nil, err
}

func (c *call) deleteDiegoTask() (any, error) {
	name := c.r.PathValue("task")
	t, err := c.lattice.Task(c.r.Context(), name)
	if err != nil {
		return nil, err
	}
	if t.State != app.Completed {
		return nil, api.Errorf(app.ErrConflict, "the task %s hasn't completed: cancel it first", name)
	}
	if err := c.lattice.DeleteTask(c.r.Context(), name); err != nil {
		return nil, err
	}
	return nil, c.diego.delete(name)
}

type diegoCell struct {
	ID        string              `json:"cell_id"`
	Zone      string              `json:"zone"`
	Providers map[string][]string `json:"rootfs_providers"`
	Capacity  diegoCapacity       `json:"capacity"`
}

type diegoCapacity struct {
	MemoryMB   int `json:"memory_mb"`
	DiskMB     int `json:"disk_mb"`
	Containers int `json:"containers"`
}

func (c *call) listCells() (any, error) {
	cells, err := c.lattice.Cells(c.r.Context())
	all := []diegoCell{}
	for _, cell := range cells {
		if cell.State == app.CellAlive {
			capacity := diegoCapacity{cell.Capacity.MemoryMB, cell.Capacity.DiskMB, cell.Capacity.Containers}
			all = append(all, diegoCell{cell.ID, cell.Zone, map[string][]string{"docker": {}}, capacity})
		}
	}
	return all, err
}

type diegoVersion struct {
	Release  string `json:"lattice_release"`
	CLI      string `json:"ltc"`
	Receptor string `json:"receptor"`
}

func (c *call) showVersion() (any, error) {
	info, err := c.lattice.Info(c.r.Context())
	return diegoVersion{info.Version, info.Version, info.Version}, err
}

// A freshDomain is a domain whose desired state a user has declared complete. Nothing depends on the declaration,
// because Lattice's desired state is always complete.
type freshDomain struct {
	Name, User string
	Until      time.Time // zero: for ever
}

func (d freshDomain) expired() bool { return !d.Until.IsZero() && time.Now().After(d.Until) }

func (c *call) listFresh() (any, error) {
	all := []string{cfDiegoDomain, defaultDiegoDomain}
	for _, d := range c.fresh.all() {
		if !d.expired() && (len(c.who.Projects) == 0 || d.User == c.who.Name) {
			all = with(all, d.Name, true)
		}
	}
	return all, nil
}

func (c *call) markFresh() (any, error) {
	d := freshDomain{Name: c.r.PathValue("domain"), User: c.who.Name}
	if text := c.r.Header.Get("Cache-Control"); text != "" {
		seconds, err := strconv.ParseUint(strings.TrimPrefix(text, "max-age="), 10, 32)
		if err != nil {
			return nil, app.Invalid("Cache-Control must be max-age=SECONDS")
		}
		if seconds > 0 {
			d.Until = time.Now().Add(time.Duration(seconds) * time.Second)
		}
	}

	if err := checkName(d.Name); err != nil {
		return nil, err
	}
	if err := c.fresh.deleteWhere(freshDomain.expired); err != nil {
		return nil, err
	}
	return nil, c.fresh.put(c.derive("fresh", d.User, d.Name), d)
}
