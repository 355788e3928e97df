package server

import (
	"strings"

	"github.com/distribution/reference"

	"lattice/app"
)

// validateImage returns an ErrInvalid unless ref is a valid image reference.
func validateImage(ref string) error {
	if ref == "" {
		return nil // App.Validate reports this
	}

	_, err := reference.ParseNormalizedNamed(ref)
	if err == nil {
		return nil
	}

	name, digest, pinned := strings.Cut(ref, "@")
	scheme, rest, has := strings.Cut(ref, "://")
	switch {
	case has:
		return app.Invalid("the image %.200q starts with %.20s://: use %.200q", ref, scheme, rest)
	case strings.ContainsAny(ref, " \t\r\n"):
		return app.Invalid("the image %.200q contains a space: remove it", ref)
	case lowerName(name) != name && isImageRef(lowerName(name)):
		return app.Invalid("the image %.200q has upper-case letters in its name: use %.200q", ref, lowerName(name)+strings.TrimPrefix(ref, name))
	case pinned && isImageRef(name):
		return app.Invalid("image %.200q has an invalid digest %.80q: use sha256: followed by 64 hex digits", ref, digest)
	case len(ref) > reference.RepositoryNameTotalLengthMax:
		return app.Invalid("image name %.200q is too long (maximum %d characters)", ref, reference.RepositoryNameTotalLengthMax)
	}

	return app.Invalid(
		"invalid image name %.200q: use NAME, NAME:TAG or HOST[:PORT]/NAME[:TAG], such as nginx:1.27 or registry.example.com:5000/team/app", ref)
}

// lowerName returns an image reference in lower case, except for its tag.
func lowerName(name string) string {
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return strings.ToLower(name[:i]) + name[i:]
	}
	return strings.ToLower(name)
}

func isImageRef(ref string) bool {
	_, err := reference.ParseNormalizedNamed(ref)
	return err == nil
}
