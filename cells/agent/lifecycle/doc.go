// Package lifecycle is the state machine of an instance on a cell. It makes every decision about the instance's container,
// and does no I/O: [Step] takes a [State] and an [Event], and returns the next State with the actions to carry out.
// The agent runs one loop around Step for each instance. Nothing else changes an instance.
//
//	               ┌────────────── crash, stop order, or the end ───────────────┐
//	               ▼                                                            │
//	New ──────► Waiting ─► Preparing ─► Creating ─► Launching ─► Running ─► Removing
//	               │           ▲                                    │        ▲  │
//	               ▼           │                                    ▼        │  │
//	              Gone         │                                 Stopping ───┘  │
//	                           └──── a connection ──── Dormant ◄──── idle ──────┘
//
// An event only records a fact. Step then compares the facts with the assignment, moves to the next [Phase], and works out
// which background jobs should be running. So the order of events doesn't matter, and [Restore] needs no rules of its own
// to finish whatever a killed process had begun.
//
// Where to read on:
//
//   - state.go has the phases, and step.go the transitions.
//   - holds.go says who may freeze a container, and what everything else does meanwhile.
//   - policy.go has the differences between apps, Compose services and tasks.
//   - status.go computes the status that the cell reports.
package lifecycle
