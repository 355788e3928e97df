package plan

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
)

// upgradeWarnings says what s does to the settings that may have been made by hand. known is from apply.State.LastFromSource.
func (s Step) upgradeWarnings(known app.App) (warnings []string) {
	const doubt = "which may have been set by hand before the upgrade"

	var kept, flags []string
	for _, c := range s.ByHand {
		if name, isVariable := appdiff.VariableOf(c); isVariable {
			kept = append(kept, c.What)
			flags = append(flags, "--unset-env "+name)
		}
		if c.What == appdiff.LabelMemory {
			kept = append(kept, c.What)
			flags = append(flags, fmt.Sprintf("--memory-mb %d", s.Want.LastDeclared().MemoryMB))
		}
	}
	if len(kept) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s keeps settings that aren't in the file, and %s (%s); 'ltc update %s %s' removes them",
			s.App, doubt, strings.Join(kept, ", "), s.App, strings.Join(flags, " ")))
	}

	isReported := func(c app.Change) bool { return slices.Contains(s.Overridden, c) }
	if replaced := slices.DeleteFunc(merge.PossiblyOverridden(known, *s.Seen, s.Want), isReported); len(replaced) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: this deploy replaces settings %s (%s); to keep a setting, put it into the source",
			s.App, doubt, changesText(replaced)))
	}
	return warnings
}
