package lab

import (
	"errors"
	"os"
	"os/signal"
	"sync/atomic"
)

var interrupted atomic.Bool

// CatchInterrupt keeps a test binary alive after the first Ctrl-C, because containers and namespaces would outlive it. Tests then learn
// of it from Interrupted, fail, and remove their labs. A second Ctrl-C ends the process at once.
func CatchInterrupt() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	go func() {
		<-signals
		interrupted.Store(true)
		signal.Stop(signals)
	}()
}

// Interrupted returns an error once CatchInterrupt has caught a Ctrl-C, and nil until then.
func Interrupted() error {
	if interrupted.Load() {
		return errors.New("the tests were interrupted")
	}
	return nil
}
