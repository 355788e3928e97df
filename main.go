// Command lattice runs container apps on one machine or a handful of them. The
// same binary is the brain, the cell, and the command line that drives them.
package main

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"lattice/cli"
)

func main() {
	deferGarbageCollection()

	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as it is under nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(cli.Main(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// deferGarbageCollection lets the heap grow further during the first second, unless GOGC is set. Most commands have
// ended by then, and their heap is so small that the collector would run several times for little gain.
func deferGarbageCollection() {
	if os.Getenv("GOGC") != "" {
		return
	}

	usual := debug.SetGCPercent(800)
	time.AfterFunc(time.Second, func() { debug.SetGCPercent(usual) })
}
