package cloudfoundry

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// Except for droplet files and managed services, a request's work is complete by the time of the response. Such jobs aren't stored:
// their GUIDs begin with the time, and end with a checksum that identifies the operation. So the jobs are also known after a
// restart, and to other brains.

type jobResource struct {
	common
	Operation string      `json:"operation"`
	State     string      `json:"state"`
	Errors    []errorBody `json:"errors"`
	Warnings  []empty     `json:"warnings"` // warnings are sent in the response to the request instead
}

// A pendingJob is the answer to a request whose work goes on. It has the GUID of the job.
type pendingJob string

// jobOperation returns Cloud Foundry's name for the job of a route's pattern, such as app.delete.
func jobOperation(pattern string) string {
	method, path, _ := strings.Cut(pattern, " /v3/")
	parts := strings.Split(path, "/")
	action := strings.ToLower(method)
	if len(parts) > 2 {
		action = strings.Replace(parts[len(parts)-1], "routes", "delete_unmapped_routes", 1)
	}
	return strings.TrimSuffix(parts[0], "s") + "." + action
}

// jobPrefix is the length of a GUID without its last group.
const jobPrefix = 24

func (s *Server) jobGUID(prefix, operation string) string {
	return prefix + s.derive("job", prefix, operation)[jobPrefix:]
}

// setJob names a job in the answer, for which clients wait. It is complete already.
func (c *call) setJob() {
	prefix := fmt.Sprintf("%08x", uint32(time.Now().Unix())) + app.NewGUID()[8:jobPrefix]
	c.w.Header().Set("Location", c.url("/v3/jobs/"+c.jobGUID(prefix, jobOperation(c.r.Pattern))))
}

// doneJob returns the operation and the time of a job from setJob. The operation is empty for any other GUID.
func (s *Server) doneJob(guid string) (operation string, at time.Time) {
	if len(guid) < jobPrefix {
		return "", at
	}

	for _, r := range routes() {
		if operation := jobOperation(r.pattern); s.jobGUID(guid[:jobPrefix], operation) == guid {
			seconds, _ := strconv.ParseInt(guid[:8], 16, 64) // setJob wrote it
			return operation, time.Unix(seconds, 0)
		}
	}
	return "", at
}

func (c *call) showJob() (any, error) {
	guid := c.r.PathValue("job")
	operation, at := c.doneJob(guid)
	job := jobResource{Operation: operation, State: "COMPLETE", Errors: []errorBody{}, Warnings: []empty{}}
	if operation == "" { // the GUID belongs to a managed service or a droplet
		if s, err := c.service(guid); ignoreNotFound(err) != nil {
			return nil, err
		} else if s.isManaged() {
			return c.creationJob(s), nil
		}

		_, b, err := c.pathDroplet(guid)
		if isNotFound(err) {
			return nil, notFound("Job")
		}
		if err != nil {
			return nil, err
		}
		if b, err = c.follow(b, holdTime); err != nil {
			return nil, err
		}

		job.Operation = "droplet.upload"
		at = b.CreatedAt
		if b.State == "FAILED" {
			job.State = "FAILED"
			job.Errors = []errorBody{{170001, "CF-StagingError", c.buildError(b)}}
		} else if b.State != "STAGED" {
			job.State = "PROCESSING"
		}
	}

	job.common = c.newCommon("jobs", guid, "", at, time.Time{}, metadata{}, nil, nil)
	return job, nil
}
