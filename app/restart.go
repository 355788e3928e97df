package app

import (
	"strconv"
	"strings"
)

// A RestartPolicy says whether an instance is restarted when the process exits. An instance that is unhealthy, or lost
// along with a cell, is always replaced.
type RestartPolicy string

// Restart policies. In files and flags, RestartAlways may also be called "always".
const (
	RestartAlways    RestartPolicy = ""
	RestartOnFailure RestartPolicy = "on-failure" // unless the exit code is 0; see WithLimit
	RestartNever     RestartPolicy = "no"
)

// MaxRestarts is the highest limit of a RestartPolicy.
const MaxRestarts = 1000

// WithLimit returns RestartOnFailure with a limit, such as on-failure:3: a process that has failed is
// started again at most that many times in a row.
func (r RestartPolicy) WithLimit(n int) RestartPolicy {
	return r + RestartPolicy(":"+strconv.Itoa(n))
}

// StartsAgain reports whether an instance that has exited by itself is restarted. failures is the number of consecutive
// failures, including this exit.
func (r RestartPolicy) StartsAgain(succeeded bool, failures int) bool {
	policy, limit, limited := strings.Cut(string(r), ":")
	most, _ := strconv.Atoi(limit)
	switch RestartPolicy(policy) {
	case RestartNever:
		return false
	case RestartOnFailure:
		return !succeeded && (!limited || failures <= most)
	}
	return true
}

func (r RestartPolicy) String() string {
	if r == RestartAlways {
		return "always"
	}
	return string(r)
}

func (p *problems) restart(r RestartPolicy) {
	policy, limit, limited := strings.Cut(string(r), ":")
	most, err := strconv.Atoi(limit)
	switch RestartPolicy(policy) {
	case RestartOnFailure:
		if limited && (err != nil || most < 1 || most > MaxRestarts) {
			p.add("restart policy %s must end with a number of restarts from 1 to %d, such as %s",
				quote(string(r)), MaxRestarts, RestartOnFailure.WithLimit(3))
		}
		return
	case RestartAlways, RestartNever:
		if !limited {
			return
		}
	}

	p.add("unknown restart policy %s: use %s, %s, %s or %s",
		quote(string(r)), RestartAlways, RestartOnFailure, RestartOnFailure.WithLimit(3), RestartNever)
}

// maxStopBefore limits the length of Scale.StopBefore.
const maxStopBefore = 100

func (p *problems) stopBefore(names []string) {
	if len(names) > maxStopBefore {
		p.add("stop_before names %d apps: the limit is %d", len(names), maxStopBefore)
		return
	}
	for _, name := range names {
		if !isDNSLabel(name) {
			p.add("invalid app %s in stop_before: use the name of another app in the same project, without the project", quote(name))
		}
	}
}
