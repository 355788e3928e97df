package cloudfoundry

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

// A managed service instance is a service that Lattice has created from a template. Its app is hidden from Cloud Foundry's clients.

func (s cfService) isManaged() bool { return s.Template != "" }

// serviceParameters are what `cf create-service -c` can set.
type serviceParameters struct {
	Image    string `json:"image"`
	MemoryMB int    `json:"memory_mb"`
}

func parseServiceParameters(data json.RawMessage) (p serviceParameters, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if len(data) > 0 && decoder.Decode(&p) != nil {
		return p, unprocessable(`The only parameters of a service are image and memory_mb, as in {"image":"postgres:17","memory_mb":512}.`)
	}
	return p, nil
}

// checkManaged returns an error if a request has what only user-provided services can have.
func (in serviceRequest) checkManaged() error {
	if in.Credentials != nil || in.Drain != nil || in.RouteService != "" {
		return unprocessable("Credentials, log drains and route services can't be set for a service from the marketplace: leave them out.")
	}
	return nil
}

// createManaged creates a service from a plan. The job has the service's GUID, and lasts until the database is ready.
func (c *call) createManaged(in serviceRequest, project string, services []cfService) (any, error) {
	t, err := c.plan(in.Relationships.Plan.Data.GUID)
	if isNotFound(err) {
		err = unprocessable("Invalid service plan. `cf marketplace` lists the plans.")
	}
	if err != nil {
		return nil, err
	}
	parameters, err := parseServiceParameters(in.Parameters)
	if err != nil {
		return nil, err
	}
	apps, err := c.allApps()
	if err != nil {
		return nil, err
	}
	volumes, err := c.lattice.Volumes(c.r.Context())
	if err != nil {
		return nil, err
	}
	if err := in.checkManaged(); err != nil {
		return nil, err
	}

	taken := map[string]bool{}
	for _, a := range withProcesses(apps) {
		taken[a.App] = true
	}
	for _, s := range services {
		if s.isNamed(in.Name, project) {
			return nil, serviceNameTaken(in.Name)
		}
		taken[s.Name] = true
	}

	// A database that was removed without its data would get that back, but a new service has to start empty.
	for _, v := range volumes {
		taken[v.App] = taken[v.App] || !v.Removing
	}

	c.release()
	name := app.JoinName(freeName(in.Name, func(name string) bool { return taken[app.JoinName(name, project)] }), project)
	r := api.DatabaseRequest{Template: t.Name, Image: parameters.Image, MemoryMB: parameters.MemoryMB, DisplayName: in.Name, Tags: in.Tags}
	created, err := c.lattice.CreateDatabase(c.r.Context(), name, r)
	if err != nil {
		return nil, err
	}

	record := serviceRecord{CreatedAt: time.Now(), Metadata: metadata{}.merge(in.Metadata)}
	return pendingJob(created.GUID()), c.putService(cfService{Service: created, serviceRecord: record})
}

// changeManaged changes the name, tags or metadata of s, which has its credentials.
func (c *call) changeManaged(s cfService, in serviceRequest) (any, error) {
	wanted, err := parseServiceParameters(in.Parameters)
	if err != nil {
		return nil, err
	}
	now, err := c.parametersOf(s)
	if err != nil {
		return nil, err
	}
	t, err := c.plan(c.planGUID(s.Template))
	if err != nil {
		return nil, err
	}
	if err := in.checkManaged(); err != nil {
		return nil, err
	}

	keepsImage := wanted.Image == "" || wanted.Image == now.Image || strings.HasSuffix(now.Image, ":"+wanted.Image)
	switch plan := in.Relationships.Plan.Data.GUID; {
	case plan != "" && plan != c.planGUID(s.Template):
		return nil, unprocessable("The plan belongs to another offering than %s: create a new service with it.", s.Template)
	case !keepsImage:
		return nil, unprocessable("The image can't be changed with cf. Use `ltc database upgrade %s %.200s`.", s.Name, wanted.Image)
	case wanted.MemoryMB != 0 && wanted.MemoryMB != now.MemoryMB:
		return nil, unprocessable("The memory can't be changed with cf. Use `ltc update %s --memory-mb %d`.", s.Name, wanted.MemoryMB)
	}

	if in.Tags != nil { // libraries find the service by the offering's tags
		own := slices.DeleteFunc(in.Tags, func(tag string) bool { return slices.Contains(t.Tags, tag) })
		in.Tags = append(t.Tags, own...)
	}
	return c.saveService(s, in)
}

func (c *call) parametersOf(s cfService) (serviceParameters, error) {
	st, err := c.lattice.App(c.r.Context(), s.Name)
	return serviceParameters{st.App.Image, st.App.MemoryMB}, err
}

func (c *call) showServiceParameters() (any, error) {
	s, err := c.pathService()
	switch {
	case err != nil:
		return nil, err
	case !s.isManaged():
		return nil, notFound("Managed service instance")
	}
	return c.parametersOf(s)
}

// checkUnbound returns an error if apps are bound to a service.
func (c *call) checkUnbound(s cfService) error {
	bindings, err := c.allBindings()
	for _, b := range bindings {
		if b.service.Name == s.Name && !b.isKey() {
			return unprocessable("The service %s can't be deleted while %s is bound to it. Run `cf unbind-service %[2]q %[1]q` first.",
				s.InstanceName(), b.app.Name)
		}
	}
	return err
}

// States of a serviceOperation.
const (
	operationInProgress = "in progress"
	operationSucceeded  = "succeeded"
	operationFailed     = "failed"
)

// creationTime is how long a database that runs, but isn't ready, counts as being created. Its cell gives up much sooner.
const creationTime = 30 * time.Minute

// creation returns how far a service's creation has come.
func (c *call) creation(s cfService) serviceOperation {
	op := lastOperation(s.CreatedAt)
	if !s.isManaged() {
		return op
	}

	if st, err := c.lattice.App(c.r.Context(), s.Name); err != nil {
		op.State = operationInProgress
		op.Description = "The state of the database is unknown: " + err.Error()
	} else {
		op.State, op.Description = creationState(st)
	}
	return op
}

// creationState describes the first start of a managed service's app. Later trouble doesn't make the creation fail, because
// scripts delete a service whose creation has failed.
func creationState(st app.Status) (state, description string) {
	isNew := st.App.Unproven || time.Since(st.App.CreatedAt) < creationTime
	isReady := slices.ContainsFunc(st.Instances, app.Instance.Accepting)
	if isReady || !isNew || st.App.DesiredInstances() == 0 {
		return operationSucceeded, fmt.Sprintf("The database is %s. Its name for ltc is %s.", st.ServerState(), st.App.Name)
	}

	for _, in := range current(st) {
		isStuck := in.Unplaceable() || (in.Crashes > 1 && !in.Started())
		if (isStuck && st.App.Unproven) || in.Cause == app.CauseReadyTimeout {
			return operationFailed, fmt.Sprintf("The database doesn't start: %s. See `ltc explain %s`.", in.Reason, st.App.Name)
		}
	}
	return operationInProgress, "The database is starting."
}

// creationJob returns the job of createManaged. cf only waits in the state POLLING if the user has asked for that.
func (c *call) creationJob(s cfService) jobResource {
	job := jobResource{Operation: "service_instance.create", State: "COMPLETE", Errors: []errorBody{}, Warnings: []empty{}}
	job.common = c.newCommon("jobs", s.GUID(), "", s.CreatedAt, time.Time{}, metadata{},
		paths{"service_instances": "service_instances/" + s.GUID()}, nil)

	switch op := c.creation(s); op.State {
	case operationInProgress:
		job.State = "POLLING"
	case operationFailed:
		job.State = "FAILED"
		job.Errors = []errorBody{{10009, "CF-UnableToPerform", op.Description}}
	}
	return job
}
