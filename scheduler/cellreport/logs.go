package cellreport

import "lattice/app"

// CheckLogs corrects the log lines of a cell in place. mayHaveRun reports whether the cell may have run an app or task,
// and is called at most once for each.
//
// Doubtful lines are marked rather than left out, because the brain forgets ended instances at a restart, and an honest
// cell may have the only copy of their last lines.
func CheckLogs(cell string, lines []app.LogLine, mayHaveRun func(name string) bool) Objections {
	var o Objections
	verdicts := map[string]bool{}
	var lastBelieved *app.LogLine // most lines are from the same app as the line before
	for i := range lines {
		l := &lines[i]
		if l.Index < 0 || l.Index >= app.MaxInstances {
			l.Index = 0
		}

		switch {
		case l.IsDropNotice(): // routers send these, too
		case l.App == app.DebugLogApp:
			l.Source = cell
		case l.IsAccess(): // every router serves all apps
		case lastBelieved != nil && l.App == lastBelieved.App:
		default:
			believed, known := verdicts[l.App]
			if !known {
				believed = mayHaveRun(l.App)
				verdicts[l.App] = believed
			}
			if !known && !believed {
				o.add("it isn't known to have run %.80q, so its log lines for that have the source %s", l.App, app.SourceUnverified)
			}
			if believed {
				lastBelieved = l
			} else {
				l.Source = app.SourceUnverified
			}
		}
	}

	return o
}
