// Package node holds the packages that turn Lattice's components into a running process. The package itself has no
// code.
//
//   - brain and cell are the wiring, which creates and connects the components. Start reading there.
//   - config reads the settings of the process, and run starts and stops the parts.
//   - leader has the services of the brain that leads, such as deploys and alerts.
//   - replica has the work that every brain does, leading or not: elections, forwarding, and copies of the cluster's
//     state.
//   - routing connects a node's router to the ports and to the leader's routes.
//   - host manages the machine: addresses, firewall and systemd service.
package node
