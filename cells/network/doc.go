// Package network connects the containers of a cell: IP address management (IPAM), routed veth pairs, port forwarding,
// and outbound NAT. The package uses netlink and nftables directly and needs no helper programs.
//
// Each container has a separate link to the host. The container's address is a /32 and the default route points to
// 169.254.1.1, so all packets pass the host's routes and nftables rules, including packets between two containers. The
// host uses the first address of the subnet to connect to containers; that address is on lo.
//
// An installation is identified by eight hexadecimal digits, NAME, and owns the nftables tables "ip lattice-NAME" and
// "ip lattice-NAME-gates", the interfaces whose names begin with "lat-NAME", addresses on lo labeled "lo:NAME", and a
// routing table with a rule (client_addresses.go). No other table, chain or interface is changed. The only host-wide
// setting that changes is net.ipv4.ip_forward.
//
// Routers reach containers at their own addresses. For routers that can't, because the tunnel between the machines
// doesn't work, every container port also has a host port, which is closed unless needed. Connections to a host port
// reach the container either through DNAT, with an element in an nftables map per port, or through a TCP proxy in this
// process, which also keeps other programs from using the port. The proxy handles connections from loopback, and all
// connections while another firewall on the host drops forwarded packets and package node/host/firewall can't add an
// exception.
//
// Everything in the kernel outlives the process. The rest, such as who has which address and port, is restored by
// Restore.
//
// Start reading at Network.Reserve and Network.Attach.
package network
