package app

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// MaxPlacementRules is the maximum length of each list in PlacementRules.
const MaxPlacementRules = 32

// PlacementRules constrain which cells run an app: node affinity (Require,
// Prefer, Zones, Platform) and anti-affinity (Avoid, OnePerCell).
type PlacementRules struct {
	Require    map[string]string `json:"require,omitempty"`      // labels a cell must have; the value "*" accepts any value
	Prefer     map[string]string `json:"prefer,omitempty"`       // labels of preferred cells
	Zones      []string          `json:"zones,omitempty"`        // allowed zones; empty: all
	Platform   string            `json:"platform,omitempty"`     // of the cell, such as linux/arm64; if empty, any that the image is built for
	Avoid      []string          `json:"avoid,omitempty"`        // apps that must not run on the same cell
	OnePerCell bool              `json:"one_per_cell,omitempty"` // at most one instance per cell, except during a replacement
	Cell       string            `json:"cell,omitempty"`         // the ID of the only cell that may run the app; empty: any
}

// AnyLabelValue matches any value of a label.
const AnyLabelValue = "*"

// HasAny reports whether r has any rules.
func (r PlacementRules) HasAny() bool {
	return len(r.Require)+len(r.Prefer)+len(r.Zones)+len(r.Avoid) > 0 || r.OnePerCell || r.Platform+r.Cell != ""
}

// Matches reports whether a cell has the required labels and zone.
func (r PlacementRules) Matches(c Cell) bool { return r.UnmetConstraint(c) == "" }

// UnmetConstraint returns the first constraint that c doesn't satisfy, such as "label gpu=true" or "zone z1 or z2", or
// "" if c satisfies all constraints.
func (r PlacementRules) UnmetConstraint(c Cell) string {
	_, lack := r.obstacleOn(c)
	return lack
}

func (r PlacementRules) obstacleOn(c Cell) (_ Obstacle, lack string) {
	if r.Cell != "" && r.Cell != c.ID {
		return ObstacleOther, "the name " + r.Cell
	}
	for _, k := range slices.Sorted(maps.Keys(r.Require)) {
		if v := r.Require[k]; !hasLabel(c, k, v) {
			return ObstacleLabel, "label " + k + "=" + v
		}
	}

	if len(r.Zones) == 0 {
		return "", ""
	}

	want := ""
	for i, z := range r.Zones {
		if z == c.Zone {
			return "", ""
		}
		if i > 0 {
			want += " or "
		}
		want += z
	}
	return ObstacleZone, "zone " + want
}

// UnmetPrivileged is the result of App.UnmetConstraint for a cell that doesn't allow privileged apps.
const UnmetPrivileged = "leave for privileged apps"

// UnmetConstraint returns the first constraint of a that c doesn't satisfy,
// apart from capacity, or "".
func (a *App) UnmetConstraint(c Cell) string {
	_, lack := a.ObstacleOn(c)
	return lack
}

// ObstacleOn is UnmetConstraint with the kind of the constraint.
func (a *App) ObstacleOn(c Cell) (_ Obstacle, lack string) {
	if !a.RunsOn(c.Platform) {
		return ObstaclePlatform, UnmetPlatform + cmp.Or(a.PlacementRules.Platform, a.PlatformKey())
	}
	if a.NeedsPrivilegedCell() && !c.AllowsPrivileged {
		return ObstaclePrivileged, UnmetPrivileged
	}
	if obstacle, lack := a.hostObstacle(c.HostResources); lack != "" {
		return obstacle, lack
	}
	return a.PlacementRules.obstacleOn(c)
}

// OnlyOnePerCell reports whether a cell can run only one instance of a, except during a replacement.
func (a *App) OnlyOnePerCell() bool { return a.PlacementRules.OnePerCell || a.HostNetwork || a.Global }

// HasConstraints reports whether not every cell with enough room can run a.
func (a *App) HasConstraints() bool {
	return a.PlacementRules.HasAny() || a.NeedsPrivilegedCell() || a.UsesHost() || a.Global
}

// UnmetPreferences returns how many preferred labels c lacks.
func (r PlacementRules) UnmetPreferences(c Cell) int {
	n := 0
	for k, v := range r.Prefer {
		if !hasLabel(c, k, v) {
			n++
		}
	}
	return n
}

func hasLabel(c Cell, key, value string) bool {
	v, ok := c.Labels[key]
	return ok && (value == AnyLabelValue || v == value)
}

// normalized returns a deep copy of r in which equal rules have equal
// values.
func (r PlacementRules) normalized() PlacementRules {
	r.Require = cloneLabels(r.Require)
	r.Prefer = cloneLabels(r.Prefer)
	r.Zones = sortedUnique(r.Zones)
	r.Avoid = sortedUnique(r.Avoid)
	r.Platform = NormalizePlatform(r.Platform)
	return r
}

func cloneLabels(labels map[string]string) map[string]string {
	if len(labels) == 0 {
		return nil
	}
	return maps.Clone(labels)
}

// sortedUnique returns words sorted and without duplicates.
func sortedUnique(words []string) []string {
	if len(words) == 0 {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(words)))
}

func (p *problems) placementRules(a App) {
	r := a.PlacementRules
	if most := max(len(r.Require), len(r.Prefer), len(r.Zones), len(r.Avoid)); most > MaxPlacementRules {
		p.add("too many labels, zones or apps in a placement rule: %d (maximum %d)", most, MaxPlacementRules)
	}

	for _, labels := range []map[string]string{r.Require, r.Prefer} {
		for _, k := range slices.Sorted(maps.Keys(labels)) {
			if k == "" || len(k)+len(labels[k]) > 2*MaxNameBytes {
				p.add("invalid label %s in the placement rules: a label needs a name, and name and value can have at most %d characters together",
					quote(k), 2*MaxNameBytes)
			}
		}
	}

	for _, zone := range r.Zones {
		if zone == "" || len(zone) > MaxNameBytes {
			p.add("invalid zone %s in the placement rules: zones have 1 to %d characters", quote(zone), MaxNameBytes)
		}
	}

	if len(r.Cell) > MaxHostBytes || strings.ContainsFunc(r.Cell, isControl) {
		p.add("invalid cell %s in the placement rules: use a name that 'ltc cells' lists", quote(r.Cell))
	}
	p.platform(r.Platform)
	for _, other := range r.Avoid {
		switch {
		case other == a.Name:
			p.add("an app can't avoid itself: use one per cell to spread its instances")
		case !isAppName(other):
			p.add("can't avoid %s: it isn't a valid app name", quote(other))
		}
	}
}

// String describes the rules, or returns "" if there are no rules.
func (r PlacementRules) String() string {
	var parts []string
	add := func(what string, words []string) {
		if len(words) > 0 {
			parts = append(parts, what+" "+strings.Join(words, ", "))
		}
	}

	add("only on cell", strings.Fields(r.Cell))
	add("requires", labelTexts(r.Require))
	add("prefers", labelTexts(r.Prefer))
	add("zones", r.Zones)
	add("platform", strings.Fields(r.Platform))
	add("avoids", r.Avoid)
	if r.OnePerCell {
		parts = append(parts, "one per cell")
	}
	return strings.Join(parts, "; ")
}

func labelTexts(labels map[string]string) []string {
	texts := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		if v := labels[k]; v != AnyLabelValue {
			k += "=" + v
		}
		texts = append(texts, k)
	}
	return texts
}

// A RebalanceMove is an instance that rebalancing would move to another
// cell.
type RebalanceMove struct {
	App    string `json:"app"`
	Index  int    `json:"index"`
	ID     string `json:"id"`   // Placement.ID that ends
	From   string `json:"from"` // ID of the current cell
	To     string `json:"to"`   // ID of the new cell
	Reason string `json:"why"`  // why the instance would move
}

// RebalanceStatus is the progress of rebalancing, or a preview of the moves.
type RebalanceStatus struct {
	Running  bool            `json:"running"` // rebalancing is in progress
	InFlight int             `json:"moving"`  // instances being moved right now
	Moves    []RebalanceMove `json:"moves"`   // remaining moves; never null
}

// DefaultRebalanceInFlight is how many instances move at the same time when
// cells are rebalanced.
const DefaultRebalanceInFlight = 4
