// Package firewall lets Lattice work beside the other firewalls of a machine: ufw, firewalld, Docker's rules, and plain
// iptables or nftables. A packet must pass every table, so accepting the packet in our own table doesn't help.
//
// In each firewall that drops packets by default, the package allows two things: traffic on our own interfaces, and
// connections from the members of the cluster to the cluster's ports. The table of package cells/network still decides
// where containers may connect. This package never opens a port for anybody else, but works out the command that does.
//
// ufw and firewalld are asked to add the rules. Other tables get a chain of ours, and a jump to that chain just before
// the rule that drops everything, so rules that block certain addresses or ports still apply. All our rules carry the
// installation's name, so nothing has to be remembered for their removal.
//
// Start reading at Keeper.Run, and then at host.allow.
package firewall
