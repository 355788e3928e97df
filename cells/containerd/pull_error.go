package containerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"syscall"

	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/diskspace"
)

// A pullError says why an image can't be used. It is a cells.ErrImage.
type pullError struct {
	ref     string
	message string
	cause   error
}

func (e *pullError) Error() string   { return fmt.Sprintf("image %s: %s", e.ref, e.message) }
func (e *pullError) Unwrap() []error { return []error{cells.ErrImage, e.cause} }

// newPullError converts an error of containerd into a pullError.
func newPullError(ref string, err error) error {
	if errors.Is(err, context.Canceled) {
		return fmt.Errorf("image %s: %w", ref, err)
	}
	message := pullErrorMessage(ref, err)
	if strings.HasPrefix(message, diskspace.ErrFull.Error()) {
		err = errors.Join(err, diskspace.ErrFull)
	}
	return &pullError{strings.TrimPrefix(ref, bundledPrefix), message, err}
}

func pullErrorMessage(ref string, err error) string {
	host := "the registry"
	if n, perr := reference.ParseNormalizedNamed(ref); perr == nil {
		host = "registry " + reference.Domain(n)
	}

	var status remoteerrors.ErrUnexpectedStatus
	var timeout net.Error
	var platform platformError
	var refused registryError

	switch text := err.Error(); {
	case errors.As(err, &platform):
		return string(platform)
	case strings.Contains(text, "no match for platform"):
		return fmt.Sprintf("it has no variant for %s/%s", runtime.GOOS, runtime.GOARCH)
	case errors.As(err, &refused):
		return string(refused)
	case errdefs.IsNotFound(err) && strings.HasPrefix(ref, app.ClusterRegistryHost+"/"):
		return "the cluster's registry doesn't have it, or a part of it was damaged: push, build or upload it again"
	case errdefs.IsNotFound(err):
		return fmt.Sprintf("%s has no such image or tag; check the name", host)
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.EHOSTUNREACH):
		return "the brain's registry does not respond"
	case errors.As(err, &timeout) && timeout.Timeout():
		return fmt.Sprintf("%s did not respond in time %s", host, app.RegistryDownCode)
	case strings.Contains(text, diskspace.ErrFull.Error()): // errors of unpacking arrive as text
		return text[strings.Index(text, diskspace.ErrFull.Error()):]
	case errors.Is(err, syscall.ENOSPC):
		return "the disk of this cell is full"
	case errors.As(err, &status): // don't use the error's text, which contains a URL that may be signed
		return fmt.Sprintf("%s responded with %s", host, status.Status)
	default:
		return text
	}
}

// registryMessage returns the error message in a response of the brain's
// registry, or "".
func registryMessage(body []byte) string {
	var answer struct {
		Errors []struct{ Message string } `json:"errors"`
	}
	if json.Unmarshal(body, &answer) != nil || len(answer.Errors) == 0 {
		return ""
	}

	_, sentence, ok := strings.Cut(answer.Errors[0].Message, ": ") // follows "image X"
	if !ok {
		return answer.Errors[0].Message
	}
	return sentence
}

// A platformError says that an image is for another platform.
type platformError string

func (e platformError) Error() string { return string(e) }
