package app

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app/human"
	"lattice/app/imagetag"
)

// Values of Follow.Tags besides patterns.
const (
	FollowTag = "tag" // the tag that the app has
	FollowOff = "off" // no automatic updates, even if the project follows tags
)

// Limits and defaults for Follow.
const (
	DefaultFollowInterval = 5 * time.Minute // for other registries; the cluster's own is checked every MinFollowInterval
	MinFollowInterval     = 5 * time.Second
	MaxFollowInterval     = 7 * 24 * time.Hour

	maxRejected = 20               // versions that an app remembers as rolled back
	followGrace = 10 * time.Minute // of failing checks, before they are a Problem
)

// Follow configures automatic updates of an app from the image's registry. The zero value inherits the project's
// settings.
type Follow struct {
	// Tags is "tag" to update when the app's tag moves, a pattern such as 1.x to update to the newest tag that matches, or "off".
	Tags string `json:"tags,omitempty"`

	// Window is when updates may begin, as [DAYS] HH:MM-HH:MM [ZONE], such as "Sat,Sun 02:00-04:00 Europe/Berlin". Empty: at any time.
	Window string `json:"window,omitempty"`

	Interval Duration `json:"interval,omitzero"` // between two checks, 5s to 168h; 0: 5m, or 5s for the cluster's registry
	Notify   bool     `json:"notify,omitempty"`  // only report new versions

	// HostAccess lets new versions from the image's repository run without approval even though the app has access to
	// the cell, such as privileged mode or host paths. Only admins can enable this setting.
	HostAccess bool `json:"host_access,omitempty"`

	// By is the user with whose rights the updates run. The brain fills in the caller if the settings change or the
	// field is empty.
	By    string    `json:"by,omitempty"`
	Since time.Time `json:"since,omitzero"` // when By set the updates up; set by the brain
	Owner Owner     `json:"owner,omitzero"` // identifies By; set by the brain
}

// A FollowStatus is the brain's record of new versions of an app's image.
type FollowStatus struct {
	Inherited Follow `json:"inherited,omitzero"` // the project's settings, if in effect for the app

	Available ImageVersion `json:"available,omitzero"`  // a new version that isn't deployed yet, if any
	Held      string       `json:"held,omitempty"`      // why Available isn't deployed, such as "it waits for the window 02:00-04:00"
	Error     string       `json:"error,omitempty"`     // why the last check or update failed; empty after a success
	FailingAt time.Time    `json:"failing_at,omitzero"` // when the current series of failures began

	NeedsPerson bool   `json:"needs_person,omitempty"` // what Held says won't go away by itself
	Unmatched   string `json:"unmatched,omitempty"`    // the pattern, if Error says that no tag matches it

	// Skipped names the highest version that the last check has left out, and says why. Empty if there is no such version.
	Skipped string `json:"skipped,omitempty"`

	Rejected []ImageVersion `json:"rejected,omitempty"` // the last 20 versions that were rolled back, which aren't tried again

	Updating uint64 `json:"updating,omitempty"` // the revision of an unfinished automatic update, or 0
}

// An ImageVersion is the image that a tag pointed to at some time.
type ImageVersion struct {
	Image  string    `json:"image"`       // the image name, including the tag
	Digest string    `json:"digest"`      // sha256:…
	At     time.Time `json:"at,omitzero"` // when the version was found or rolled back
}

func (v ImageVersion) String() string { return v.Image + " (" + human.ShortDigest(v.Digest) + ")" }

// IsOn reports whether f follows anything.
func (f Follow) IsOn() bool { return f.Tags != "" && f.Tags != FollowOff }

// HasPattern reports whether f can choose other tags.
func (f Follow) HasPattern() bool { return f.IsOn() && f.Tags != FollowTag }

// Settings returns f without the fields that Lattice sets itself.
func (f Follow) Settings() Follow { return f.OwnedLike(Follow{}) }

// SetBy returns the value to store when who replaces before with f.
func (f Follow) SetBy(who Principal, before Follow, now time.Time) Follow {
	switch {
	case !f.IsOn():
		return f.OwnedLike(Follow{})
	case f.By != "" && f.Settings() == before.Settings():
		return f.OwnedLike(before)
	}
	return f.OwnedLike(Follow{By: who.Name, Since: now, Owner: who.Owner()})
}

// OwnedLike returns f with the owner of other.
func (f Follow) OwnedLike(other Follow) Follow {
	f.By = other.By
	f.Since = other.Since
	f.Owner = other.Owner
	return f
}

// FollowTags converts user input, which may also be true or false, to a value of Follow.Tags.
func FollowTags(text string) string {
	return cmp.Or(map[string]string{"true": FollowTag, "false": FollowOff}[text], text)
}

func (f Follow) String() string {
	if !f.IsOn() {
		return f.Tags
	}

	text := map[bool]string{false: "its tag", true: f.Tags}[f.HasPattern()]
	if f.Interval != 0 {
		text += ", every " + f.Interval.String()
	}
	if f.Window != "" {
		text += ", window " + f.Window
	}
	if f.Notify {
		text += ", notify only"
	}
	if f.HostAccess {
		text += ", with host access"
	}
	return text
}

// Validate returns an ErrInvalid unless f can be stored.
func (f Follow) Validate() error {
	var p problems
	p.follow(f)
	return p.err()
}

func (p *problems) follow(f Follow) {
	if f.HasPattern() && !imagetag.IsPattern(f.Tags) {
		p.add("can't follow %s: use a pattern such as 1.x, 1.27.x or 17.x-alpine, %q for the app's own tag, or %q",
			quote(f.Tags), FollowTag, FollowOff)
	}
	if f.Tags == "" && f.Settings() != (Follow{}) {
		p.add("follow doesn't say what to follow: set its tags to %q, or to a pattern such as 1.x", FollowTag)
	}
	if _, err := ParseWindow(f.Window); err != nil {
		p.add("%v", err)
	}
	if d := time.Duration(f.Interval); d != 0 && (d < MinFollowInterval || d > MaxFollowInterval) {
		p.add("can't check for new versions every %v: use %v to %.0fh", d, MinFollowInterval, MaxFollowInterval.Hours())
	}
}

// HasTag reports whether a's image is named by a tag in a registry. Bundled images and images named by digest never
// change.
func (a *App) HasTag() bool { return a.Digest != "" && !strings.Contains(a.Image, "@") }

// SharesImage reports whether a and other are Compose services that are deployed together, and name the same image and tag.
func (a *App) SharesImage(other *App) bool {
	return a.Compose && other.Compose && a.IsSibling(other) && a.Image == other.Image
}

// LeavesBehind reports whether a gets automatic updates that other, with the same image, misses only because nobody has
// turned them on or off for it. inherited are the project's settings.
func (a *App) LeavesBehind(other *App, inherited Follow) bool {
	isUpdated := a.Follow.IsOn() && !a.Follow.Notify && !strings.Contains(a.Image, "@")
	isUndecided := other.Follow.Tags == "" && !inherited.IsOn()
	return isUpdated && isUndecided && a.SharesImage(other)
}

// LeftBehindWarning returns the warning about an app that a leaves behind.
func (a *App) LeftBehindWarning(other string) string {
	return fmt.Sprintf("%s has the same image as %s, but doesn't follow it: 'ltc update %[1]s --follow=%[3]s' updates them together, "+
		"and --follow=off ends this warning", other, a.Name, a.Follow.Tags)
}

// Follows returns the settings that apply to a, as of the brain's last check.
func (a *App) Follows() Follow { return cmp.Or(a.Follow, a.Following.Inherited) }

// HostAccess describes a kind of access that a has to the cell, such as "privileged containers", or returns "" if a has
// no such access.
func (a *App) HostAccess() string {
	uses := a.permissionsNeeded()
	for _, what := range slices.Sorted(maps.Keys(uses)) {
		if p := uses[what]; p != PermissionPorts && p != PermissionPassthrough {
			return what
		}
	}
	return ""
}

// FollowObstacle explains, with advice, why new versions of a are only reported although f asks for updates. The result
// is "" if nothing prevents updates.
func (a *App) FollowObstacle(f Follow) string {
	switch what := a.HostAccess(); {
	case !f.IsOn() || f.Notify:
	case len(a.PreStart) > 0:
		return "it has pre_start hooks, which only 'ltc compose up' runs"
	case what != "" && !f.HostAccess:
		return a.HostAccessObstacle(what)
	}
	return ""
}

// HostAccessObstacle returns the FollowObstacle of an app that has access to the cell.
func (a *App) HostAccessObstacle(what string) string {
	return fmt.Sprintf("it uses %s; an admin can allow automatic updates with 'ltc update %s --follow-host-access'", what, a.Name)
}

// RolledBackAt returns when the version with the given digest was rolled back, or false if there was no such rollback.
func (s FollowStatus) RolledBackAt(digest string) (time.Time, bool) {
	if i := slices.IndexFunc(s.Rejected, func(v ImageVersion) bool { return v.Digest == digest }); i >= 0 {
		return s.Rejected[i].At, true
	}
	return time.Time{}, false
}

// AfterChange returns s updated for a change of the app's image. After a rollback, the abandoned version is marked as
// rejected.
func (s FollowStatus) AfterChange(before, after *App, rollback bool, now time.Time) FollowStatus {
	if before.PinnedImage() == after.PinnedImage() {
		return s
	}

	s.Available = ImageVersion{}
	s.Held = ""
	s.NeedsPerson = false
	s.Rejected = slices.DeleteFunc(slices.Clone(s.Rejected), func(v ImageVersion) bool { return v.Digest == after.Digest })
	if rollback && before.HasTag() && before.Digest != after.Digest {
		s.Rejected = append(s.Rejected[max(0, len(s.Rejected)-maxRejected+1):], ImageVersion{before.Image, before.Digest, now})
	}
	return s
}

// NewVersion describes a new version of a's image that needs manual action, and returns the ltc arguments that deploy
// the version. ok is false if there is no new version, or if the update will happen automatically.
func (a *App) NewVersion() (message, command string, ok bool) {
	v := a.Following.Available
	f := a.Follows()
	if v.Digest == "" || !f.IsOn() || (a.Following.Held != "" && !a.Following.NeedsPerson) {
		return "", "", false
	}

	message = fmt.Sprintf("%s is available for %s", v, a.Name)
	command = "update " + a.Name + " --pull"
	if a.Following.Held != "" {
		message += ", but " + a.Following.Held
	}

	switch {
	case a.Compose && a.Following.Held != "" && v.Image == a.Image:
		command = "compose up -d --pull always"
	case a.Compose && a.Following.Held != "":
		message = message + "; put the new tag into its Compose file"
		command = "compose up -d"
	case v.Image != a.Image:
		command = fmt.Sprintf("update %s --image %s", a.Name, v.Image)
	}
	return message, command, true
}

// FollowFailure returns why a isn't kept up to date, if that has been failing for a while.
func (a *App) FollowFailure(now time.Time) (p Problem, failing bool) {
	s := a.Following
	return Problem{
		What:    "can't keep " + a.Name + " up to date",
		Error:   s.Error,
		Since:   s.FailingAt,
		Apps:    []string{a.Name},
		Project: ProjectOf(a.Name),
		Command: "status " + a.Name,
		Advice:  "shows what it follows, and the result of the last check",
	}, s.Error != "" && now.Sub(s.FailingAt) >= followGrace
}
