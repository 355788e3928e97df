// Package serve contains the commands that run and maintain a node: up, brain, cell, install, backup and the like.
// These commands exist only on Linux.
package serve
