// Package firewall lets Lattice work beside the other firewalls of a machine: ufw, firewalld, Docker's rules, and plain
// iptables or nftables. A packet must pass every table, so accepting it in our own doesn't help.
//
// In each firewall that drops packets by default, it allows two things: traffic on our own interfaces, and
// connections from the members of the cluster to its ports. What containers may reach is still decided by the table
// of package cells/network. It never opens a port for anybody else, but works out the command that does.
//
// ufw and firewalld are asked to add the rules. Other tables get a chain of ours, and a jump to it just before they
// would drop everything, so rules that block certain addresses or ports still apply. All our rules carry the
// installation's name, so nothing has to be remembered to remove them.
//
// Start reading at Keeper.Run, and then at host.allow.
package firewall
