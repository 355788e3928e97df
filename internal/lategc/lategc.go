// Package lategc lets the heap grow further during a program's first second, unless GOGC is set. Most commands have ended
// by then, and their heap is so small that the collector would run several times for little gain.
//
// Importing the package is enough. main would be too late, because most of a command's garbage comes from initializing
// the libraries. A package is initialized soon after its imports, so this one must have next to none.
package lategc

import (
	"syscall"
	"time"
	_ "unsafe" // for go:linkname
)

func init() {
	if setting, _ := syscall.Getenv("GOGC"); setting != "" {
		return
	}

	usual := setGCPercent(800)
	time.AfterFunc(time.Second, func() { setGCPercent(usual) })
}

// setGCPercent is what debug.SetGCPercent calls. Packages whose imports are ready are initialized in alphabetical order, so
// runtime/debug comes after hundreds of libraries, and after the first collection.
//
//go:linkname setGCPercent runtime/debug.setGCPercent
func setGCPercent(percent int32) (previous int32)
