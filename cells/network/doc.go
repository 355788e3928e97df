// Package network connects the containers of a cell: IP address management
// (IPAM), routed veth pairs, port forwarding, and outbound NAT. It uses netlink
// and nftables directly and needs no helper programs.
//
// Each container has its own link to the host. Its address is a /32 and its
// default route points to 169.254.1.1, so all packets pass the host's routes and
// nftables rules, also those between two containers. The host uses the first
// address of the subnet to connect to containers; it is on lo.
//
// An installation is identified by eight hexadecimal digits, its NAME. It owns
// the nftables tables "ip lattice-NAME" and "ip lattice-NAME-gates", the interfaces whose names begin with
// "lat-NAME", addresses on lo labeled "lo:NAME", and one routing table with its
// rule (client_addresses.go). No other table, chain or
// interface is changed. The only host-wide setting it changes is
// net.ipv4.ip_forward.
//
// Routers reach containers at their own addresses. For those that can't, because
// the tunnel between the machines doesn't work, every container port also has a
// host port, which is closed unless it's needed. Connections to it reach the
// container in one of two ways: through DNAT, with one element in an nftables map per
// port, or through a TCP proxy in this process, which also keeps other programs
// from using the port. The proxy handles connections from loopback. It handles
// all connections while another firewall on the host drops forwarded packets
// and package node/host/firewall can't add an exception to it.
//
// Everything in the kernel outlives the process. The rest, such as who has which
// address and port, is restored by Restore.
//
// Start reading at Network.Reserve and Network.Attach.
package network
