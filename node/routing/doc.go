// Package routing groups the packages that connect the router of a brain or cell to the node's ports (ingress) and to the
// leader's routes (routesync).
package routing
