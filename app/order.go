package app

import (
	"strings"
	"time"
)

// An OrderAction is the action that an Order requests.
type OrderAction string

// Actions of orders. No action replaces a container.
const (
	OrderStart   OrderAction = "start"   // includes containers that have exited or are waiting to restart
	OrderStop    OrderAction = "stop"    // until the next start or restart
	OrderRestart OrderAction = "restart" // stop the running containers, then start all containers
	OrderKill    OrderAction = "kill"    // send a signal; SIGKILL also stops the service
	OrderPause   OrderAction = "pause"   // freeze their processes
	OrderUnpause OrderAction = "unpause"
)

// An Order is a user's request to all containers of a Compose service.
type Order struct {
	Action  OrderAction `json:"action"`
	Signal  string      `json:"signal,omitempty"`  // for kill, such as SIGHUP, HUP or 1; empty: SIGKILL
	Timeout *Duration   `json:"timeout,omitempty"` // for stop and restart, in place of the app's stop_grace
}

// Validate returns an ErrInvalid if o can't be carried out.
func (o Order) Validate() error {
	switch o.Action {
	case OrderStart, OrderStop, OrderRestart, OrderKill, OrderPause, OrderUnpause:
	default:
		return Invalid("unknown action %s: use start, stop, restart, kill, pause or unpause", quote(string(o.Action)))
	}

	switch {
	case o.Signal != "" && !stopSignal().MatchString(o.signal()) && !otherSignal().MatchString(o.signal()):
		return Invalid("invalid signal %s: use a signal such as SIGHUP", quote(o.Signal))
	case o.Timeout != nil && (*o.Timeout < 0 || *o.Timeout > Duration(MaxStopGrace)):
		return Invalid("invalid timeout %s: it must be from 0 to %s", o.Timeout, MaxStopGrace)
	}
	return nil
}

// otherSignal matches the signals that can be sent, but make no sense as a stop signal.
var otherSignal = lazyRegexp(`^SIG(BUS|CHLD|FPE|ILL|SEGV|STKFLT|STOP|SYS|TTIN|TTOU|XCPU|XFSZ|RTMAX(-([1-9]|1[0-4]))?)$`)

// signal returns o.Signal as a number, or in upper case with SIG in front.
func (o Order) signal() string {
	name := strings.TrimPrefix(strings.ToUpper(o.Signal), "SIG")
	switch {
	case o.Signal == "", name == "9":
		return "SIGKILL"
	case strings.Trim(name, "0123456789") == "":
		return strings.ToUpper(o.Signal)
	}
	return "SIG" + name
}

// Starts reports whether all containers run after o.
func (o Order) Starts() bool { return o.Action == OrderStart || o.Action == OrderRestart }

// Stops reports whether no container runs after o.
func (o Order) Stops() bool {
	return o.Action == OrderStop || (o.Action == OrderKill && o.signal() == "SIGKILL")
}

// Orders holds the number of the latest order of each kind for a Compose service, or 0 if there was no such order. A
// cell acts on numbers higher than ContainerStatus.Order. Repeated delivery is therefore harmless, and orders older
// than a container have no effect on that container.
type Orders struct {
	Last    uint64 `json:"last"`              // the latest order of any kind
	Start   uint64 `json:"start,omitempty"`   // the latest start or restart
	Restart uint64 `json:"restart,omitempty"` // the latest restart, which also affects running containers
	Kill    uint64 `json:"kill,omitempty"`    // the latest kill, with any signal
	Pause   uint64 `json:"pause,omitempty"`   // the latest pause; reset to 0 when the pause ends

	Signal  string    `json:"signal,omitempty"`  // the signal of the latest kill
	Timeout *Duration `json:"timeout,omitempty"` // of the last stop or restart; nil: Scale.StopGrace
}

// WithOrder returns a after a valid order. Order numbers always increase, and are based on the time in milliseconds, so
// that cells also accept orders from a brain that was restored from a backup.
func (a App) WithOrder(o Order, now time.Time) App {
	all := &a.Orders
	all.Last = max(all.Last+1, uint64(max(0, now.UnixMilli())))
	switch o.Action {
	case OrderStart:
		all.Start = all.Last
	case OrderRestart:
		all.Start = all.Last
		all.Restart = all.Last
		all.Pause = 0
		all.Timeout = o.Timeout
	case OrderStop:
		all.Pause = 0
		all.Timeout = o.Timeout
	case OrderKill:
		all.Kill = all.Last
		all.Signal = o.signal()
		all.Pause = 0 // as in Docker; otherwise the signal would wait
	case OrderPause:
		all.Pause = all.Last
	case OrderUnpause:
		all.Pause = 0
	}

	a.Stopped = o.Stops() || (a.Stopped && !o.Starts())
	return a
}
