// Command lattice-etcd is a brain's member of etcd. Only a brain starts this command; see package lattice/store/etcd.
package main

import "lattice/store/etcd/server"

func main() { server.Main() }
