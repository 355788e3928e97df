package database

import (
	"slices"
	"strconv"
)

// ForkArgs are arguments for a server in a fork. They turn off settings in the data that rely on the parent's peers.
type ForkArgs struct {
	Since float64  `json:"since"` // the first major version that has them; 0: all
	Args  []string `json:"args"`  // each complete, such as --name=value
}

// ArgsInFork returns args, which it doesn't modify, with the missing arguments for a fork. major may be empty.
func (t *Template) ArgsInFork(args []string, major string) []string {
	version, _ := strconv.ParseFloat(major, 64) // an unknown version only gets what all versions have
	for _, more := range t.InForks {
		for _, arg := range more.Args {
			if version >= more.Since && !slices.Contains(args, arg) {
				args = append(slices.Clip(args), arg)
			}
		}
	}
	return args
}
