// Package cloudfoundry serves Cloud Foundry's API, so that the cf command line and other clients can be used with
// Lattice: the cloud controller (/v3), the login server (/uaa) and log cache. The package also serves Diego's older
// Receptor API, see receptor.go.
//
// The server only translates. Each request becomes calls to Lattice's own API, with the rights of the requesting user.
// Lattice has no place for some things that these clients know, such as an app that was never started, or a change that
// waits for the next start. These are kept in tables, see records.go.
//
// Start reading with routes.go, the table of all paths. cloudfoundry.org documents the API.
package cloudfoundry
