package lifecycle

import (
	"time"

	"lattice/app"
)

// inputs are the things that can happen to an instance. A duration, such as 1m, is an input too.
var inputs = map[string]func(*world){
	"exit0":    func(w *world) { w.exit(0) },
	"exit1":    func(w *world) { w.exit(1) },
	"stubborn": func(w *world) { w.stubborn = true },

	"start":   order(app.Order{Action: app.OrderStart}),
	"stop":    order(app.Order{Action: app.OrderStop}),
	"stop-t1": order(app.Order{Action: app.OrderStop, Timeout: new(app.Duration(time.Second))}),
	"restart": order(app.Order{Action: app.OrderRestart}),
	"kill":    order(app.Order{Action: app.OrderKill}),
	"hup":     order(app.Order{Action: app.OrderKill, Signal: "HUP"}),
	"pause":   order(app.Order{Action: app.OrderPause}),
	"unpause": order(app.Order{Action: app.OrderUnpause}),

	"remove":    assign(func(w *world) { w.unwanted = true }),
	"suspend":   assign(func(w *world) { w.as.Suspended = "a restore" }),
	"unsuspend": assign(func(w *world) { w.as.Suspended = "" }),
	"no-sleep":  assign(func(w *world) { w.as.Sleep = nil }),
	"sleep-45s": assign(func(w *world) {
		w.as.Sleep = &app.SleepOrder{SleepPolicy: app.SleepPolicy{After: app.Duration(45 * time.Second)}}
	}),

	"lapse": lease("data"),
	"renew": lease(""),

	"request":    event(Used{By: "a request"}),
	"peer-busy":  event(Group{Busy: "web/0"}),
	"peer-stops": event(Group{Stoppers: []Stopper{{Name: "web/0", Depends: true, Grace: time.Minute}}}),
	"peer-idle":  event(Group{}),
	"disk-low":   event(DiskPressure{On: true}),
	"disk-ok":    event(DiskPressure{}),
	"connect":    func(w *world) { w.client = "a client" },
	"disconnect": func(w *world) { w.client = "" },

	"evict":        event(Evicted{Reason: "no memory", OwnsNetwork: true}),
	"evict-sharer": event(Evicted{Reason: "no memory"}),
	"oom-kill": func(w *world) {
		w.exit(137)
		w.send(Evicted{Reason: "no memory", OwnsNetwork: true})
	},

	"peer-may-stop": event(Group{Stoppers: []Stopper{{Name: "web/0", App: "web", Grace: time.Minute}}}),
	"peer-connects": func(w *world) {
		w.peers = []string{"web"}
		w.send(PeerSent{By: "web"})
	},

	"no-image":     fault(JobStart, app.CauseImage, FailureFinal),
	"no-command":   fault(JobStart, app.CauseCommand, FailureFinal),
	"start-fails":  fault(JobStart, "", 0),
	"unhealthy":    fault(JobWatch, app.CauseUnhealthy, 0),
	"over-quota":   fault(JobWatch, app.CauseDisk, 0),
	"no-room":      fault(JobWatch, app.CauseCellDisk, FailureNoRoom),
	"recall":       fault(JobWatch, app.CauseVolume, FailureRecalled),
	"no-network":   fault(JobWatch, app.CauseNetwork, FailureNetworkGone),
	"save-fails":   fault(JobSave, app.CauseCellDisk, 0),
	"freeze-fails": fault(JobFreeze, "", 0),
	"remove-fails": fault(JobRemove, "", 0),
	"delete-fails": fault(JobDelete, "", 0),
	"signal-fails": fault(JobSignal, "", 0),
	"tap-fails":    fault(JobTap, "", 0),
	"hold-fails":   fault(JobHoldTraffic, "", 0),

	"backup": func(w *world) {
		if w.capture == "" {
			w.capture = "announced"
			w.send(CaptureAnnounced{ID: "id", Why: "a backup"})
		}
	},
	"backed-up": (*world).endCapture,

	"flush": func(w *world) {
		if w.s.AcceptsSnapshotHooks() {
			w.send(SnapshotHooksBegan{})
		}
	},
	"flushed":     event(SnapshotHooksEnded{Succeeded: true}),
	"flush-fails": event(SnapshotHooksEnded{Failed: true}),

	"probe": func(w *world) {
		if !w.probing && w.s.HasProcess() && w.s.allows(NeedCheck) {
			w.probing = true
			w.send(Entered{})
		}
	},
	"probed": func(w *world) {
		if w.probing {
			w.probing = false
			w.send(Left{})
		}
	},
	"ssh": func(w *world) {
		if !w.inSession {
			w.inSession = true
			w.send(SessionOpened{})
		}
	},
	"logout": func(w *world) {
		if w.inSession {
			w.inSession = false
			w.send(SessionClosed{})
		}
	},
	"visit": func(w *world) {
		if w.s.AcceptsVisit() {
			w.send(Visited{})
		}
	},

	"kill-agent": (*world).restart,
	"reboot": func(w *world) {
		w.container = nil
		w.restart()
	},
	"upgrade": func(w *world) {
		w.killAfter = 0
		w.send(Shutdown{})
		w.endCapture()
		w.pass(11 * time.Second)
		w.require(w.s.Finished(), "the agent shuts down")
		w.restart()
	},
}

func (w *world) endCapture() {
	w.capture = ""
	w.send(CaptureEnded{ID: "id"})
}

func (w *world) input(word string) {
	w.trace = append(w.trace, word)
	if d, err := time.ParseDuration(word); err == nil {
		w.pass(d)
	} else {
		inputs[word](w)
	}
}

func event(e Event) func(*world) { return func(w *world) { w.send(e) } }

func assign(change func(*world)) func(*world) {
	return func(w *world) {
		change(w)
		w.sendAssignment()
		w.sendAssignment() // any message may be doubled
	}
}

func order(o app.Order) func(*world) {
	return assign(func(w *world) {
		if w.as.App.Compose {
			w.as.App = w.as.App.WithOrder(o, w.now)
		}
	})
}

func lease(lapsed string) func(*world) {
	return func(w *world) {
		w.lapsed = lapsed
		if e := (LeaseChanged{Lapsed: lapsed}); !w.s.Knows(e) {
			w.send(e)
		}
	}
}

func fault(j Job, cause app.Cause, kind FailureKind) func(*world) {
	return func(w *world) { w.faults[j] = &Failure{Reason: "a fault", Cause: cause, Kind: kind} }
}
