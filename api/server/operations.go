package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
	"lattice/operations"
)

// A job is work that can outlast the timeout of a request. A job may report progress before returning a result.
type job[T any] func(ctx context.Context, progress func(T)) (T, error)

// A work is a job with the operation as which it runs.
type work[T any] struct {
	operations.Spec
	run job[T]

	// volumes has the IDs that the request names. The work is refused if one of those volumes is replaced while it waits for its turn.
	volumes []string

	cleanUp func() // if not nil, it is called after the last line of the response
}

// longRunning is inOut for a handler that only checks the request, and returns the work to do. That runs as an operation, and the
// response is a stream that follows it. The handler outlasts a client that leaves, so the job can use its gin.Context.
func longRunning[In, Out any](e api.Endpoint[In, Out], prepare func(*gin.Context, In) (work[Out], error)) route {
	return withInput(e, func(s *server, c *gin.Context, in In) {
		w, err := prepare(c, in)
		if err != nil {
			s.respondError(c, err)
			return
		}

		if w.cleanUp != nil {
			defer w.cleanUp()
		}

		for _, project := range w.Projects {
			if err := (app.Project{Name: project}).Validate(); err != nil {
				s.respondError(c, err)
				return
			}
		}

		named := s.findVolumes(w.volumes)
		var follower atomic.Pointer[stream]
		readsOutput := c.GetHeader(api.DetachHeader) == "true" // other operations can print to this one, even after c is gone
		w.Print = func(line string) {
			if out := follower.Load(); out != nil && readsOutput {
				_ = send(out, api.OutputLine{Line: line}) // the client may have left
			}
		}

		ctx, stop := s.operationContext(c)
		defer stop()
		op, err := s.beginOperation(ctx, c, w.Spec)
		if err != nil {
			s.respondError(c, err)
			return
		}

		s.emitRequest(c) // now, because the brain may not live to see the end
		s.stream(c, func(_ context.Context, out *stream) error {
			follower.Store(out)
			report := func(p Out) {
				noteStep(op, p)
				_ = send(out, visible(c, e, p)) // the client may have left
			}

			var result Out
			err := op.Run(func(ctx context.Context) (err error) {
				if err := app.CheckNotReplaced(named, s.findVolumes(w.volumes)); err != nil {
					return err
				}
				result, err = w.run(ctx, report)
				return err
			})
			if err != nil {
				auditOf(c).err = err
				return err
			}
			return send(out, visible(c, e, result))
		})
	})
}

// findVolumes returns the volumes that have some IDs, without spares.
func (s *server) findVolumes(ids []string) []app.VolumeStatus {
	if len(ids) == 0 {
		return nil
	}
	isOther := func(v app.VolumeStatus) bool { return v.State == app.VolumeSpare || !slices.Contains(ids, v.ID) }
	return slices.DeleteFunc(slices.Clone(s.cfg.Volumes.List()), isOther)
}

// operationContext returns the context for a request's operation. It outlasts the client's connection, and ends when the caller loses
// access or the server stops.
func (s *server) operationContext(c *gin.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(c.Request.Context()))
	caller := callerContext(c)
	forgetCaller := context.AfterFunc(caller, func() { cancel(context.Cause(caller)) })
	forgetServer := context.AfterFunc(s.cfg.Done, func() { cancel(errStopping) })
	return ctx, func() {
		forgetCaller()
		forgetServer()
		cancel(nil)
	}
}

// beginOperation begins the operation of a request, and names it in the response.
func (s *server) beginOperation(ctx context.Context, c *gin.Context, spec operations.Spec) (*operations.Op, error) {
	op, err := s.cfg.Operations.Begin(ctx, spec)
	if errors.Is(err, operations.ErrTooMany) {
		return nil, api.Errorf(api.ErrTooManyRequests, "%v", err)
	}
	if err != nil {
		return nil, err
	}

	c.Header(api.OperationHeader, op.Record().ID)
	return op, nil
}

// noteStep makes a job's progress the step of its operation.
func noteStep(op *operations.Op, progress any) {
	switch p := progress.(type) {
	case app.VolumeProgress:
		op.SetAmount(p.Done, p.Total)
	case api.DatabaseProgress:
		op.SetStep(p.Step)
	case app.DrillProgress:
		op.SetStep(p.Step)
	}
}

// onProject describes an operation on a whole project.
func onProject(kind app.OperationKind, project string) operations.Spec {
	return operations.Spec{Kind: kind, Projects: []string{project}, Subject: project}
}

// OnDatabase describes the change of a database to another version.
func OnDatabase(name string) operations.Spec {
	return operations.Spec{Kind: app.OperationUpgrade, Projects: []string{app.ProjectOf(name)}, Subject: "database " + name}
}

// onScope describes an operation on the backups of a project or the cluster.
func onScope(kind app.OperationKind, scope app.BackupScope) operations.Spec {
	if scope.Cluster {
		return operations.Spec{Kind: kind}
	}
	return onProject(kind, scope.Project)
}

// onVolumeKeys describes an operation on volumes, which need not exist.
func onVolumeKeys(kind app.OperationKind, keys ...app.VolumeKey) operations.Spec {
	const maxNamed = 3

	spec := operations.Spec{Kind: kind}
	var names []string
	for _, key := range keys {
		spec.Projects = append(spec.Projects, app.ProjectOf(key.Owner()))
		names = append(names, key.String())
	}

	names = slices.Compact(slices.Sorted(slices.Values(names)))
	switch {
	case len(names) == 1:
		spec.Subject = "volume " + names[0]
	case len(names) > maxNamed:
		spec.Subject = human.Count(len(names), "volume")
	case len(names) > 0:
		spec.Subject = "volumes " + strings.Join(names, ", ")
	}
	return spec
}

// onVolumes is onVolumeKeys for the IDs of volumes. The name of a spare is only its cell's claim, so it counts if no volume has its ID.
func (s *server) onVolumes(kind app.OperationKind, ids ...string) operations.Spec {
	byID := map[string]app.VolumeKey{}
	for _, v := range s.cfg.Volumes.WithDeleted() {
		if _, isKnown := byID[v.ID]; !isKnown || v.State != app.VolumeSpare {
			byID[v.ID] = v.VolumeKey
		}
	}

	var keys []app.VolumeKey
	for _, id := range ids {
		if key, exists := byID[id]; exists {
			keys = append(keys, key)
		}
	}
	return onVolumeKeys(kind, keys...)
}

func (s *server) listOperations(c *gin.Context) ([]app.Operation, error) {
	all := s.cfg.Operations.List()
	for i := range all {
		all[i] = all[i].For(callerOf(c))
		all[i].Output = nil
	}
	return all, nil
}

// findOperation returns the operation of the request's path, as the caller may see it.
func (s *server) findOperation(c *gin.Context) (app.Operation, error) {
	o, ok := s.cfg.Operations.Get(c.Param("id"))
	if !ok || !o.IsVisibleTo(callerOf(c)) {
		return app.Operation{}, app.WithRemedies(api.Errorf(app.ErrNotFound, "there is no operation %.100q", c.Param("id")),
			app.NewRemedy("lists the last ones", "operations"))
	}
	return o.For(callerOf(c)), nil
}

func (s *server) showOperation(c *gin.Context) {
	get := func() (any, error) { return s.findOperation(c) }
	if boolQuery(c, "watch") {
		s.watch(c, s.stream, watchSource{changed: s.cfg.Operations.Changed, get: get, interval: viewInterval})
		return
	}

	o, err := get()
	s.respond(c, api.GetOperation.Status, o, err)
}

func (s *server) cancelOperation(c *gin.Context) error {
	return s.cfg.Operations.Cancel(callerOf(c), c.Param("id"))
}
