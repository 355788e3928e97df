// Package node holds the packages that turn Lattice's components into a running process. It has no code of its own.
//
//   - brain and cell are the wiring: they create the components and connect them. Start reading there.
//   - config reads the settings of the process, and run starts and stops its parts.
//   - leader has the services of the brain that leads, such as deploys and alerts.
//   - replica has what every brain does, leading or not: elections, forwarding, and copies of the cluster's state.
//   - routing connects a node's router to its ports and to the leader's routes.
//   - host manages the machine: its addresses, firewall and systemd service.
package node
