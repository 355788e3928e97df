package apps

import "os"

// reachesChildren reports whether child processes get a signal anyway. Windows sends each to all processes of the console.
func reachesChildren(os.Signal) bool { return true }
