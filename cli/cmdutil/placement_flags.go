package cmdutil

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"lattice/app"
)

// PlacementFlags are the flags for placement. An empty value removes a rule with update.
type PlacementFlags struct {
	cpus                          float64
	require, prefer, zones, avoid []string
	onePerCell, global            bool
}

func (f *PlacementFlags) Register(fl *pflag.FlagSet) {
	fl.Float64Var(&f.cpus, "cpus", 0, "reserve `CORES` for each instance, such as 0.5; 0 reserves none")
	fl.StringArrayVar(&f.require, "require", nil, "only run on cells with the label `KEY=VALUE`, or KEY with any value; may be repeated")
	fl.StringArrayVar(&f.prefer, "prefer", nil, "prefer cells with the label `KEY=VALUE`; may be repeated")
	fl.StringArrayVar(&f.zones, "zone", nil, "only run in `ZONE`; may be repeated to allow several")
	fl.StringArrayVar(&f.avoid, "avoid", nil, "never run on the same cell as `APP`; may be repeated")
	fl.BoolVar(&f.onePerCell, "one-per-cell", false, "never run two instances on the same cell")
	fl.BoolVar(&f.global, "global", false, "run one instance on each cell, also on those that join later")
}

// apply sets the placement rules of a.
func (f *PlacementFlags) apply(a *app.App) (err error) {
	a.CPUMilli, a.Global = int(f.cpus*1000+0.5), f.global
	if f.cpus < 0 {
		return fmt.Errorf("--cpus %v: must not be negative", f.cpus)
	}
	a.PlacementRules = app.PlacementRules{Zones: nonEmpty(f.zones), Avoid: nonEmpty(f.avoid), OnePerCell: f.onePerCell}
	if a.PlacementRules.Require, err = parseLabels("require", f.require); err != nil {
		return err
	}
	a.PlacementRules.Prefer, err = parseLabels("prefer", f.prefer)
	return err
}

// RuleSetters are like appSetters for the placement flags.
func RuleSetters(a *app.App, asked app.App) map[string]func() {
	return map[string]func(){
		"cpus":         func() { a.CPUMilli = asked.CPUMilli },
		"require":      func() { a.PlacementRules.Require = asked.PlacementRules.Require },
		"prefer":       func() { a.PlacementRules.Prefer = asked.PlacementRules.Prefer },
		"zone":         func() { a.PlacementRules.Zones = asked.PlacementRules.Zones },
		"avoid":        func() { a.PlacementRules.Avoid = asked.PlacementRules.Avoid },
		"one-per-cell": func() { a.PlacementRules.OnePerCell = asked.PlacementRules.OnePerCell },
		"global":       func() { a.Global = asked.Global },
	}
}

func nonEmpty(words []string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(s string) bool { return s == "" })
}

func parseLabels(flag string, texts []string) (map[string]string, error) {
	all := map[string]string{}
	for _, text := range nonEmpty(texts) {
		key, value, ok := strings.Cut(text, "=")
		if key == "" {
			return nil, fmt.Errorf("--%s %q: write KEY=VALUE or KEY", flag, text)
		}
		if !ok {
			value = app.AnyLabelValue
		}
		all[key] = value
	}
	return all, nil
}

// RulesText describes placement rules.
func RulesText(r app.PlacementRules) string {
	var parts []string
	add := func(what string, words []string) {
		if len(words) > 0 {
			parts = append(parts, what+" "+strings.Join(words, ", "))
		}
	}
	add("requires", labelTexts(r.Require))
	add("prefers", labelTexts(r.Prefer))
	add("zones", r.Zones)
	add("avoids", r.Avoid)
	if r.OnePerCell {
		parts = append(parts, "one per cell")
	}
	return strings.Join(parts, "; ")
}

func labelTexts(labels map[string]string) []string {
	texts := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		if v := labels[k]; v != app.AnyLabelValue {
			k += "=" + v
		}
		texts = append(texts, k)
	}
	return texts
}
