package plan

import (
	"fmt"
	"strings"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/apply/manifest"
)

// mergeSettings returns the app of spec with the settings that were made by hand in have, the current app, if any.
func (d *Deployment) mergeSettings(spec manifest.Spec, have app.App, project app.Project) app.App {
	source := merge.Source{App: spec.App, Stated: spec.Stated}
	if spec.ImpliedRestart {
		source.Implied = append(source.Implied, "Restart")
	}
	if spec.ImpliedPorts {
		source.Implied = append(source.Implied, "Ports")
	}
	if limit := project.DefaultLimitMB(); spec.App.MemoryMB == 0 && limit != 0 {
		source.App.MemoryMB = limit // as the brain would, so that it isn't a change
		source.Implied = append(source.Implied, "MemoryMB")
		if record := have.LastDeclared(); record.MemoryMB == 0 && have.MemoryMB != 0 { // a new quota isn't a change of the file
			record.MemoryMB = limit
			have.Declared = &record
		}
	}

	a := source.App
	if have.Name == "" || d.Options.Reset {
		a.Declared = app.Declare(a)
	} else {
		a = merge.Deploy(source, have)
	}

	if o := d.Files.Source.Override; o != nil && o.Service == a.ServiceName() { // the service itself needs its ports
		a.PortRoutes = spec.App.PortRoutes
	}
	return a
}

// checkMerged returns an error if the app that a file describes and the current app are both valid, but their merge isn't.
func checkMerged(described, have, merged app.App) error {
	err := merged.Validate()
	if err == nil || described.Validate() != nil || have.Validate() != nil {
		return nil
	}
	return fmt.Errorf("%s: the file conflicts with settings that were made by hand, which 'ltc status %[1]s' lists: %w", merged.Name, err)
}

// compareWithHand sets s.ByHand and s.Overridden. have is the current app.
func (d *Deployment) compareWithHand(s *Step, have app.App) {
	after := s.Want.Inherit(have)
	after.AppStatus = have.AppStatus
	s.ByHand = appdiff.ByHand(after)

	base := have.AsDeclared()
	if d.Files.Source.AsCompose { // as in Docker, --scale only lasts until the next 'up'
		base.Instances = have.Instances
	}
	s.Overridden = merge.Overridden(base, have, s.Want)
}

// OverrideWarning tells the user that changes undo what somebody has set by hand.
func OverrideWarning(name string, changes []app.Change) string {
	return fmt.Sprintf("%s: this deploy overrides what was set by hand (%s); to keep a setting, put it into the source",
		name, changesText(changes))
}

func changesText(changes []app.Change) string {
	var texts []string
	for _, c := range changes {
		texts = append(texts, fmt.Sprintf("%s: %s → %s", c.What, c.From, c.To))
	}
	return strings.Join(texts, "; ")
}

// MountsIntoChangedApp reports whether s gives an app its first directory, and keeps settings that can choose its code.
func (s Step) MountsIntoChangedApp() bool {
	if s.Action != Update || !s.Want.HasGrants() || s.Have.App.HasGrants() {
		return false
	}
	return len(s.ByHand) > 0 && merge.MayRunOtherCode(s.Want, s.Want.AsDeclared().Spec)
}

// ChangeAsSource applies a change of the engine's own to an app and to its record, so that it doesn't count as made by hand.
func ChangeAsSource(a *app.App, change func(*app.Scale, *app.Routing)) {
	change(&a.Scale, &a.Routing)
	if a.Declared != nil {
		a.Declared = new(*a.Declared)
		change(&a.Declared.Scale, &a.Declared.Routing)
	}
}
