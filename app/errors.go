package app

import (
	"errors"
	"fmt"
)

// Errors shared by all packages, for use with errors.Is.
var (
	ErrNotFound     = errors.New("not found")                      // the object does not exist
	ErrExists       = errors.New("already exists")                 // the name is taken
	ErrInvalid      = errors.New("invalid")                        // the input is not acceptable
	ErrUnauthorized = errors.New("not authorised")                 // credentials are missing or wrong
	ErrForbidden    = fmt.Errorf("forbidden: %w", ErrUnauthorized) // the caller is known, but may not do this
	// ErrConflict means that somebody else changed the object first, or that the object's state doesn't allow the
	// operation.
	ErrConflict    = errors.New("changed by somebody else")
	ErrUnavailable = errors.New("unavailable") // a required component doesn't respond
	// ErrImageUnavailable means that the image doesn't exist, or that the registry refuses or fails to serve it.
	ErrImageUnavailable = errors.New("image unavailable")
	ErrDiskFull         = errors.New("the disk of the brain is full") // the change could not be written
	// ErrNoLeader means that no brain can act for the cluster now. The request had no effect, and is safe to retry.
	ErrNoLeader error = noLeaderError{}
)

// Causes of errors, for callers that need to know more than the errors above say. They get through the API; see WithCause.
var (
	ErrChanged             = fmt.Errorf("%w", ErrConflict)              // the caller has acted on a state that is no longer current
	ErrOperationUnderWay   = errors.New("an operation is in the way")   // the request can succeed once that has ended
	ErrOutsideProject      = errors.New("outside the caller's project") // no permission of the project would help
	ErrDirectoryNotAllowed = errors.New("directory not allowed")        // it takes PermissionFolders
	ErrRegistryDown        = errors.New("the registry is down or busy") // unlike a missing image, this may pass
)

// RegistryDownCode stands for ErrRegistryDown in the errors of pulls and builds on cells. BuildKit, containerd and the reasons of tasks
// and rollouts only pass on text. Cells of other versions pass it on too, so it must not change.
const RegistryDownCode = "[registry_down]"

// WithCause returns an error with the message of err that also matches cause.
func WithCause(err, cause error) error { return &causedError{err, cause} }

type causedError struct{ err, cause error }

func (e *causedError) Error() string   { return e.err.Error() }
func (e *causedError) Unwrap() []error { return []error{e.err, e.cause} }

type noLeaderError struct{}

func (noLeaderError) Error() string { return "the cluster has no leader" }
func (noLeaderError) Unwrap() error { return ErrUnavailable }

// Invalid returns an ErrInvalid whose message is the formatted text only.
func Invalid(format string, args ...any) error {
	return invalidError(fmt.Sprintf(format, args...))
}

type invalidError string

func (e invalidError) Error() string        { return string(e) }
func (e invalidError) Is(target error) bool { return target == ErrInvalid }

// Unauthorized returns an ErrUnauthorized whose message is the formatted
// text only.
func Unauthorized(format string, args ...any) error {
	return unauthorizedError(fmt.Sprintf(format, args...))
}

type unauthorizedError string

func (e unauthorizedError) Error() string        { return string(e) }
func (e unauthorizedError) Is(target error) bool { return target == ErrUnauthorized }

// Conflict returns an ErrConflict whose message is the formatted text only.
func Conflict(format string, args ...any) error { return conflictError(fmt.Sprintf(format, args...)) }

type conflictError string

func (e conflictError) Error() string { return string(e) }
func (e conflictError) Unwrap() error { return ErrConflict }

// Forbidden returns an ErrForbidden whose message is the formatted text only.
func Forbidden(format string, args ...any) error {
	return forbiddenError(fmt.Sprintf(format, args...))
}

type forbiddenError string

func (e forbiddenError) Error() string { return string(e) }
func (e forbiddenError) Unwrap() error { return ErrForbidden }

// DiskFull returns an ErrDiskFull whose message is the formatted text only.
func DiskFull(format string, args ...any) error { return diskFullError(fmt.Sprintf(format, args...)) }

type diskFullError string

func (e diskFullError) Error() string { return string(e) }
func (e diskFullError) Unwrap() error { return ErrDiskFull }
