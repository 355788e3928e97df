// Package cellreport validates a cell's reports against the brain's assignments to that cell. All functions are pure.
//
// A report passes two steps. bounds.go limits every value by type, and so also covers fields that are added later.
// Check then compares the claims with the brain's records. A report is never refused as a whole, because a single
// damaged record on an honest cell would then hide all of the cell's instances.
package cellreport

import (
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"

	"lattice/app"
	"lattice/app/wire"
)

// Given is the brain's own knowledge of a cell, independent of the report.
type Given struct {
	Address string       // the address of the cell's machine, from gossip; empty if not known yet
	Subnet  netip.Prefix // the subnet for the cell's containers; zero if not assigned

	// FirstReport means that the cell hasn't reported in this term. The cell may still be stopping instances whose
	// placements an earlier leader has deleted.
	FirstReport bool

	// Instance looks up an instance or a task attempt by ID, on any cell. name is the reported app or task.
	Instance func(id, name string) (Instance, bool)

	// Volume looks up a stored volume by ID.
	Volume func(id string) (Volume, bool)
}

// Objections describe the parts of a report that were left out or corrected, in clauses for an admin. Only the first
// few are kept.
type Objections []string

const maxObjections = 5

func (o *Objections) add(format string, args ...any) {
	if len(*o) < maxObjections {
		*o = append(*o, fmt.Sprintf(format, args...))
	}
}

// Check returns the part of a whole or partial report that the brain may act on. r.Cell must be the authenticated
// sender. Check modifies nothing that r refers to, and the result has a new slice of instances.
func Check(r wire.CellReport, given Given) (wire.CellReport, Objections) {
	var o Objections
	applyBounds(&r, &o)

	r.Instances = o.checkInstances(&r, given)
	r.Strays = o.checkStrays(&r)
	r.Volumes = o.checkVolumes(&r, given)
	r.Problems = o.checkProblems(r.Problems)
	r.Tunnel = o.checkTunnel(r.Tunnel)
	return r, o
}

// CheckRouter is Check for the report of a cell's router. Every router serves all apps, and so may count requests for
// any app.
func CheckRouter(r wire.RouterReport) (wire.RouterReport, Objections) {
	var o Objections
	applyBounds(&r, &o)
	return r, o
}

// checkProblems keeps the kinds of problems that cells have. Others could raise any alert, or advise users to run any command.
func (o *Objections) checkProblems(all []app.Problem) []app.Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p app.Problem) bool {
		isKnownCommand := p.Command == "" || p.Command == "debug-logs" || app.IsProxiesCommand(p.Command)
		isBackgroundWork := p.Rule == "" && p.Project == "" && isKnownCommand
		isCertificate := p.Rule == app.AlertCertificate && p.Command == ""
		if isBackgroundWork || isCertificate {
			return false
		}

		o.add("the problem %.80q is of a kind that cells don't have", p.What)
		return true
	})
}

// checkTunnel requires the canonical spelling of a key. With another spelling, a cell could pass off another cell's key
// as its own.
func (o *Objections) checkTunnel(t app.Tunnel) app.Tunnel {
	const keyBytes = 32
	key, _ := base64.StdEncoding.DecodeString(t.PublicKey) // the comparison catches errors
	isCanonical := len(key) == keyBytes && base64.StdEncoding.EncodeToString(key) == t.PublicKey
	if t.PublicKey == "" || isCanonical {
		return t
	}

	o.add("the key of its tunnel is invalid")
	return app.Tunnel{}
}
