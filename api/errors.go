package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"lattice/app"
)

// ErrUntrusted is returned when the server's certificate is not signed by
// the expected CA.
var ErrUntrusted = errors.New("certificate not trusted")

// ErrLoggedOut is the app.ErrUnauthorized for a request without a token.
var ErrLoggedOut = app.Unauthorized("you're logged out")

// ErrClock is returned when the server's certificate is signed by the expected CA, but isn't valid by the client's
// clock. The error also matches app.ErrUnavailable, because correcting the clock solves the problem.
var ErrClock = fmt.Errorf("wrong clock: %w", app.ErrUnavailable)

// Errors of the HTTP layer. Each also matches a more general error of
// package app.
var (
	ErrMalformed        = fmt.Errorf("malformed: %w", app.ErrInvalid)
	ErrTooLarge         = fmt.Errorf("too large: %w", app.ErrInvalid)
	ErrMethodNotAllowed = fmt.Errorf("method not allowed: %w", app.ErrInvalid)
	ErrForbidden        = app.ErrForbidden
	ErrTooManyRequests  = fmt.Errorf("too many: %w", app.ErrUnavailable)
	ErrInternal         = errors.New("internal error")
)

// An errorKind is a row of the table that server and client share.
type errorKind struct {
	err    error
	status int
	code   string
}

// errorKinds maps errors to HTTP status codes and API error codes. The first
// matching row counts, so specific errors come before general ones. The last
// row applies to all other errors.
var errorKinds = []errorKind{
	{ErrMalformed, http.StatusBadRequest, "malformed"},
	{ErrTooLarge, http.StatusRequestEntityTooLarge, "too_large"},
	{ErrMethodNotAllowed, http.StatusMethodNotAllowed, "method_not_allowed"},
	{ErrForbidden, http.StatusForbidden, "forbidden"},
	{ErrTooManyRequests, http.StatusTooManyRequests, "too_many"},
	{app.ErrUnauthorized, http.StatusUnauthorized, "unauthorized"},
	{app.ErrPortInUse, http.StatusUnprocessableEntity, "port_in_use"},
	{app.ErrQuota, http.StatusUnprocessableEntity, "quota"},
	{app.ErrInvalid, http.StatusUnprocessableEntity, "invalid"},
	{app.ErrNotFound, http.StatusNotFound, "not_found"},
	{app.ErrExists, http.StatusConflict, "exists"},
	{app.ErrConflict, http.StatusConflict, "conflict"},
	{app.ErrImageUnavailable, http.StatusUnprocessableEntity, "image"},
	{app.ErrDiskFull, http.StatusInsufficientStorage, "disk_full"},
	{app.ErrUnavailable, http.StatusServiceUnavailable, "unavailable"},
	{context.DeadlineExceeded, http.StatusGatewayTimeout, "timeout"},
	{ErrInternal, http.StatusInternalServerError, "internal"},
}

// errorCauses has the codes for ErrorDetail.Cause. They can't be rows of errorKinds, because clients take a code that they don't
// know for an internal error.
var errorCauses = []struct {
	err  error
	code string
}{
	{app.ErrChanged, "changed"},
	{app.ErrOperationUnderWay, "operation_under_way"},
	{app.ErrOutsideProject, "outside_project"},
	{app.ErrDirectoryNotAllowed, "directory_not_allowed"},
	{app.ErrRegistryDown, "registry_down"},
}

// errorKindOf returns the row for err.
func errorKindOf(err error) errorKind {
	for _, k := range errorKinds {
		if errors.Is(err, k.err) {
			return k
		}
	}
	return errorKinds[len(errorKinds)-1]
}

// StatusCode returns the HTTP status for err.
func StatusCode(err error) int { return errorKindOf(err).status }

// ErrorBody is the JSON form of an error, as a response body or as the last
// line of a stream.
type ErrorBody struct {
	Error ErrorDetail `json:"error"`
}

// An ErrorDetail describes an error.
type ErrorDetail struct {
	Code    string `json:"code"`    // for programs, such as not_found
	Message string `json:"message"` // for people; with several problems, one per line

	// Cause says more than Code, for some errors: changed, operation_under_way, outside_project, directory_not_allowed or
	// registry_down. Later versions may have others.
	Cause string `json:"cause,omitempty"`

	Remedies []app.Remedy `json:"remedies,omitempty"` // commands that help, which Message names too
	Problem  string       `json:"problem,omitempty"`  // Message without the remedies, if there are any

	// NoLeader comes with the code unavailable if no brain can act for the cluster. The request had no effect, and can be sent again.
	NoLeader bool `json:"no_leader,omitempty"`
}

// NewErrorBody returns the JSON form of err.
func NewErrorBody(err error) ErrorBody {
	e := ErrorDetail{Code: errorKindOf(err).code, Message: err.Error(), NoLeader: errors.Is(err, app.ErrNoLeader)}
	for _, c := range errorCauses {
		if errors.Is(err, c.err) {
			e.Cause = c.code
			break
		}
	}
	if problem, remedies := app.SplitRemedies(err); len(remedies) > 0 {
		e.Problem = problem
		e.Remedies = remedies
	}
	return ErrorBody{e}
}

// Err returns an error with the same message and remedies that matches the errors of the code and the cause.
func (e ErrorDetail) Err() error {
	kinds := []error{e.kind()}
	for _, c := range errorCauses {
		if c.code == e.Cause {
			kinds = append(kinds, c.err)
		}
	}

	if len(e.Remedies) == 0 {
		return &Error{Message: e.Message, Kinds: kinds}
	}
	return &app.RemedyError{Err: &Error{Message: e.Problem, Kinds: kinds}, Message: e.Message, Remedies: e.Remedies}
}

func (e ErrorDetail) kind() error {
	if e.NoLeader {
		return app.ErrNoLeader
	}
	for _, k := range errorKinds {
		if k.code == e.Code {
			return k.err
		}
	}
	return ErrInternal // a code from a newer brain
}

// An Error has a message for users and matches several errors.
type Error struct {
	Message string
	Kinds   []error // errors that errors.Is matches
}

func (e *Error) Error() string { return e.Message }

func (e *Error) Unwrap() []error { return e.Kinds }

// Errorf returns an error that matches kind and whose message is the
// formatted text only.
func Errorf(kind error, format string, args ...any) error {
	return &Error{fmt.Sprintf(format, args...), []error{kind}}
}
