// Package leader groups the services that the leading brain provides beside the scheduler, such as deploys, alerts and
// backups of volumes. Package brain connects these services to the store of the current term.
package leader
