package app

import "strings"

// An ActorKind begins the name of an actor that is neither a user nor a token. The names are stored in events, so the kinds
// must not change.
type ActorKind string

// Kinds of actors.
const (
	ActorRepository ActorKind = "repository of " // anyone who can commit to a project's repository
	ActorWebhook    ActorKind = "webhook of "    // a project's webhook
	ActorBuild      ActorKind = "build in "      // a build of a project
	ActorProject    ActorKind = "project "       // see ProjectPrincipal
	ActorCell       ActorKind = "cell "          // a cell
	ActorDoctor     ActorKind = "doctor on "     // the checks on a cell
	ActorJoinToken  ActorKind = "join token"     // a machine that is joining; it has no subject
)

// Named returns the name of the actor of kind k for a project or a cell.
func (k ActorKind) Named(subject string) string { return string(k) + subject }

// ParseActor is the reverse of Named. The kind is empty for a user, a token and Lattice itself.
func ParseActor(actor string) (kind ActorKind, subject string) {
	for _, kind := range []ActorKind{ActorRepository, ActorWebhook, ActorBuild, ActorProject, ActorCell, ActorDoctor, ActorJoinToken} {
		if subject, ok := strings.CutPrefix(actor, string(kind)); ok {
			return kind, subject
		}
	}
	return "", actor
}
