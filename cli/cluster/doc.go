// Package cluster contains the commands for cells, volumes, users and tokens, and for diagnosing the cluster.
package cluster
