package app

// A ForkRole marks the containers of a fork, and is empty for all others. A container keeps its role for life, so it stays
// confined even if the brain no longer knows the fork.
type ForkRole string

// Roles in a fork.
const (
	ForkWorkload ForkRole = "workload" // an instance or a task, with the fork's outgoing connections
	ForkBuild    ForkRole = "build"    // an image build, with connections to the internet, and none to or from the workloads
)

// EgressKey returns the key under which cells get the Egress for a project's containers with the role r. Without an entry, the
// containers of a fork may connect nowhere, and all others anywhere.
func (r ForkRole) EgressKey(project string) string {
	if r == "" {
		return project
	}
	return project + "/" + string(r)
}
