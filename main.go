// Command lattice runs container apps on one machine or a handful of them. The
// same binary is the brain, the cell, and the command line that drives them.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"lattice/api/client"
	"lattice/cli"
	_ "lattice/internal/lategc"
)

func main() {
	os.Exit(cli.Main(untilSignal(), os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// untilSignal returns a context that ends at the first signal. A second signal ends the process at once.
func untilSignal() context.Context {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as it is under nohup
		signal.Notify(signals, syscall.SIGHUP)
	}

	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		var cause error
		if <-signals == syscall.SIGHUP {
			cause = client.ErrDetached
		}
		cancel(cause)
		signal.Stop(signals)
	}()
	return ctx
}
