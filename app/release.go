package app

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ReleaseLease is how long the brain waits for the next ReleaseReport before it takes a client for dead.
const ReleaseLease = 30 * time.Second

// A ReleaseRequest tells the brain what the deploy engine is about to change in one project.
type ReleaseRequest struct {
	Project string         `json:"project"`        // such as default
	Name    string         `json:"name,omitempty"` // see Release.Name; empty: the project's
	Trigger ReleaseTrigger `json:"trigger"`        // up or apply

	// Key is a random text. The user's requests belong to the release if they have it in the header Lattice-Release.
	Key string `json:"key"`

	Apps    []string       `json:"apps,omitempty"`    // all apps that the source describes
	Changed []string       `json:"changed,omitempty"` // the apps that will be created or updated
	Removed []string       `json:"removed,omitempty"` // the apps that will be removed
	Source  *ReleaseSource `json:"source,omitempty"`  // nil if the release can't be made again

	Checkout Checkout `json:"checkout,omitzero"` // of the directory that has the files

	Data []DataUse `json:"data,omitempty"` // for each app that will get new containers, or run again

	Migrations []string `json:"migrations,omitempty"` // the services whose completion other services wait for

	// Converting has the apps that the client will stop while it moves their data between a directory and a volume. If the release
	// fails before it has changed them, the brain starts them again.
	Converting []string `json:"converting,omitempty"`
}

// A ReleaseReservation asks to keep other operations out of a project, while a client plans and builds a release, edits an app, or
// removes apps.
type ReleaseReservation struct {
	Project string `json:"project"` // such as default
	Key     string `json:"key"`     // of the ReleaseRequest that takes the reservation over, or from NewEditKey

	Kind    OperationKind `json:"kind,omitempty"`    // deploy, edit or removal; empty: deploy
	Subject string        `json:"subject,omitempty"` // see Operation; empty: the project
}

// Validate returns an ErrInvalid unless r can be granted.
func (r ReleaseReservation) Validate() error {
	if r.Key == "" {
		return Invalid(`missing field "key": send the random text that the release will have`)
	}
	if !slices.Contains([]OperationKind{"", OperationDeploy, OperationEdit, OperationRemoval}, r.Kind) {
		return Invalid("invalid kind %.40q: use deploy, edit or removal", r.Kind)
	}
	return Project{Name: r.Project}.Validate()
}

const editKeyPrefix = "edit-"

// NewEditKey returns a key for the reservation of an edit. Unlike with other keys, each change of an app is a release of its own.
func NewEditKey() string { return editKeyPrefix + rand.Text() }

// IsEditKey reports whether a key is from NewEditKey.
func IsEditKey(key string) bool { return strings.HasPrefix(key, editKeyPrefix) }

// A ReleasePlan asks the leader to make the changes of releases that have begun.
type ReleasePlan struct {
	Key      string   `json:"key"`      // of the releases
	Projects []string `json:"projects"` // of the releases

	// Plan is in the format of ltc, which may change with each version.
	Plan json.RawMessage `json:"plan"`
}

// A ReleaseReport is a client's message about the release that it carries out.
type ReleaseReport struct {
	Progress ReleaseProgress `json:"progress"`        // how far the client has come
	Error    string          `json:"error,omitempty"` // why the release has failed
}

// ReleaseProgress says how far a client has come with a release.
type ReleaseProgress string

// What a client can report. All but the first end the client's part.
const (
	ReportedWorking   ReleaseProgress = "working"   // renews the ReleaseLease
	ReportedSucceeded ReleaseProgress = "succeeded" // all apps run
	ReportedFailed    ReleaseProgress = "failed"    // the brain undoes the changes
	ReportedSent      ReleaseProgress = "sent"      // all changes were sent, and their rollouts decide
	ReportedAbandoned ReleaseProgress = "abandoned" // like sent if no change is missing, and otherwise like failed
	ReportedStopped   ReleaseProgress = "stopped"   // like abandoned, but the client stops the services, so a partial release stays
)

// A ProjectRollback asks for a new release with the apps of an earlier release.
type ProjectRollback struct {
	Project     string `json:"project"`                // such as default
	Release     int    `json:"release,omitempty"`      // a Release.Number; 0: the release before the last change
	RestoreData bool   `json:"restore_data,omitempty"` // also roll the volumes back to their snapshots

	// Only has the unique names of the apps or the volumes whose data goes back. Without it, RestoreData is refused unless all data can.
	Only []string `json:"only,omitempty"`
}

// IsLocal reports whether a client plans such a deploy from its own files, rather than the brain.
func (t ReleaseTrigger) IsLocal() bool { return t == TriggerUp || t == TriggerApply }

// BringsSource reports whether such a deploy has its own source, rather than an earlier release's.
func (t ReleaseTrigger) BringsSource() bool {
	return t.IsLocal() || t == TriggerPush || t == TriggerGit || t == TriggerAPI
}

type releaseKey struct{}

// WithReleaseKey returns a context for requests that belong to the releases with that ReleaseRequest.Key.
func WithReleaseKey(ctx context.Context, key string) context.Context {
	return context.WithValue(ctx, releaseKey{}, key)
}

// OutsideReleases returns a context for what a deploy still changes after its release. Its requests neither wait nor make a release.
func OutsideReleases(ctx context.Context) context.Context { return WithReleaseKey(ctx, "none") }

// ReleaseKeyFromContext returns the key that ctx carries, or "".
func ReleaseKeyFromContext(ctx context.Context) string {
	key, _ := ctx.Value(releaseKey{}).(string)
	return key
}

// ReleaseID returns the ID of the release of a project to which a request belongs, or "". The ID of a local release
// depends on the user, so nobody can add to somebody else's.
func ReleaseID(ctx context.Context, project string) string {
	who := PrincipalFromContext(ctx)
	key := ReleaseKeyFromContext(ctx)
	if who.Deploy != nil || key == "" {
		return who.DeployRights().ID
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", who.ID, who.Name, project, key))
	return hex.EncodeToString(sum[:6])
}
