// Package agent is the node agent of a cell. The brain sends the complete
// desired state of the cell. The agent compares it with what is running (see
// Agent.reconcile) and supervises each instance: pull the image, start the
// container, check its health, restart it after a crash, stop it.
//
// The agent works without the brain: the desired state is on disk, and during
// an outage it continues to check and restart instances. Containers survive a
// restart of the agent, which then resumes supervising them.
//
// Start reading at Agent.Run and instance.run. Package lifecycle makes all decisions about an instance, and jobs.go lists
// the functions that carry them out. Package health runs the checks.
package agent
