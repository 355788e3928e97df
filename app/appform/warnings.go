package appform

import (
	"fmt"
	"slices"

	"lattice/app"
)

// Warnings returns the consequences of an update that the user may not expect.
func Warnings(before, after app.App) (all []string) {
	for _, volume := range after.UnusedVolumes(&before) {
		all = append(all, fmt.Sprintf("%s no longer mounts %s; its data is kept", after.Name, volume))
	}
	for _, warning := range after.BypassWarnings() {
		if !slices.Contains(before.BypassWarnings(), warning) {
			all = append(all, warning)
		}
	}
	return all
}

// SleepWarnings says why a.SleepAfter doesn't have the expected effect in the project p. program is the name of ltc.
func SleepWarnings(a app.App, p app.Project, program string) []string {
	setMode := func(mode string) string { return fmt.Sprintf("%s update %s --sleep-mode %s", program, a.Name, mode) }
	switch policy := a.SleepPolicy(p); {
	case a.SleepAfter == 0 && policy.After != 0:
		return []string{fmt.Sprintf("%s still sleeps %s, as set by its project: '%s' keeps it awake", a.Name, policy, setMode("never"))}
	case a.SleepAfter != 0 && policy.After == 0 && !a.HostNetwork:
		return []string{fmt.Sprintf("%s doesn't sleep while its sleep mode is never: '%s' changes that", a.Name, setMode("freeze"))}
	}
	return nil
}
