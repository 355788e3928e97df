// Package cells defines the types and interfaces that the parts of a cell share. A cell is a machine that runs
// containers.
//
// The agent supervises the cell's instances. It runs containers through a Runtime, connects the containers through a
// Network, and stores their data in Volumes:
//
//	agent       supervises instances: desired state → container → health check → report
//	containerd  implements Runtime with containerd and runc
//	network     implements Network: links, IPAM, port forwarding
//	volumes     implements Volumes: local directories and NFS
//	logship     stores logs on disk and ships them to the brain
//	exec        runs sessions: exec, ssh, file copies, port forwarding
//	replication keeps copies of volumes on other cells
//	layerpeer   transfers image layers between cells
//
// The program netd is the containers' name server, and the tunnel to other cells. The directories shim, helper and
// builder contain programs that run next to or inside the containers; buildcontext is shared by the programs that build
// images.
//
// Start reading at package agent.
package cells
