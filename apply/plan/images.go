package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
)

// ImageOptions say when a deployment pulls and builds images. The zero value behaves like Docker Compose: each
// service's pull_policy applies, and by default only missing images are pulled or built.
type ImageOptions struct {
	Pull    string // replaces pull_policy: always, missing, never or build
	Build   bool   // build all images that have a build section
	NoBuild bool   // build no images

	QuietPull, QuietBuild bool
}

// Values of manifest.Pull.Policy. All others mean that the image is pulled if it's missing.
const (
	PolicyAlways  = "always"
	PolicyNever   = "never"
	PolicyBuild   = "build"
	PolicyRefresh = "refresh"
)

// Validate returns a Failure if the options are wrong.
func (o ImageOptions) Validate() error {
	if o.Build && o.NoBuild {
		return apply.Fail(apply.BadInput, errors.New("--build and --no-build are incompatible"))
	}
	return CheckPolicy("--pull", o.Pull)
}

// CheckPolicy returns a Failure unless the value of an option is a pull policy, or empty.
func CheckPolicy(option, value string) error {
	if !slices.Contains([]string{"", PolicyAlways, "missing", "if_not_present", PolicyNever, PolicyBuild}, value) {
		return apply.Fail(apply.BadInput, fmt.Errorf("invalid %s option %q: use always, missing or never", option, value))
	}
	return nil
}

// Policy returns the pull policy for a service.
func (o ImageOptions) Policy(s manifest.Spec) string {
	if o.Build && s.Build != nil {
		return PolicyBuild
	}
	return cmp.Or(o.Pull, s.Pull.Policy)
}

// MustPull reports whether the image of a service is pulled before it's deployed. have is the project's tag, or zero.
func (o ImageOptions) MustPull(s manifest.Spec, have app.ImageTag, now time.Time) bool {
	switch policy := o.Policy(s); {
	case !s.Pull.Named || policy == PolicyNever || policy == PolicyBuild:
		return false
	case have.Image == "":
		return true
	case policy == PolicyRefresh:
		return now.Sub(have.At) > s.Pull.After
	default:
		return policy == PolicyAlways
	}
}

// MustBuild reports whether the image of a service is built. have is the project's tag after pulling, or zero.
func (o ImageOptions) MustBuild(s manifest.Spec, have app.ImageTag) bool {
	return s.Build != nil && !o.NoBuild && (have.Image == "" || o.Policy(s) == PolicyBuild)
}

// WithImage returns an app of the files with the image that its tag stands for. have is the app so far.
func WithImage(a, have app.App, tags map[api.TagName]app.ImageTag) app.App {
	name := a.ComposeImage()
	t, known := tags[api.TagName{Project: app.ProjectOf(a.Name), Name: name}]
	if !known {
		if apply.IsBuildOf(have, apply.Untagged(a.Image)) {
			a.Image = have.Image
		}
		return a
	}

	a.Image = t.Image
	a.Origin.Image = ""
	if t.Image != name {
		a.Origin.Image = name
	}

	// A tag without a time was taken from one of the project's apps, and others may have been running another version.
	if a.Image == have.Image && (apply.IsClusterImage(a.Image) || !t.At.IsZero()) {
		a.Digest = t.Digest
	}
	return a
}
