// Package host groups the packages that inspect and change the machine that Lattice runs on: its addresses, ports, firewall and
// systemd service.
package host
