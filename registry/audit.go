package registry

import (
	"errors"
	"net/http"

	"lattice/app"
)

// changeAudited stores a manifest or deletes something, and emits an event whatever the result. The uploads of layers
// emit no event, because only a manifest changes an image.
func (r *Registry) changeAudited(w http.ResponseWriter, req *http.Request, who Caller, q request) {
	if req.URL.Query().Has("dry_run") {
		writeError(w, http.StatusBadRequest, "UNSUPPORTED", errors.New("the registry has no dry runs, so nothing was changed"))
		return
	}

	resp := &statusRecorder{ResponseWriter: w, status: http.StatusInternalServerError}
	if r.cfg.Emit != nil {
		defer func() { r.cfg.Emit(changeEvent(who, req, resp.status)) }()
	}
	r.change(resp, req, who, q, req.URL.Query())
}

func changeEvent(who Caller, req *http.Request, status int) app.Event {
	e := app.RequestEvent(who.Actor(), req.Method, req.URL.EscapedPath())
	if who.Build != nil { // not by its name, because each actor gets a share of the journal
		e.Actor = app.ActorBuild.Named(app.ProjectOf(who.Name))
		e.Message += " from " + who.Name
	}
	if status >= http.StatusBadRequest {
		return e.Failed(http.StatusText(status))
	}
	return e
}

type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (s *statusRecorder) WriteHeader(status int) {
	s.status = status
	s.ResponseWriter.WriteHeader(status)
}
