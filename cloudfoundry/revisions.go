package cloudfoundry

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

func (c *call) revisionGUID(a cfApp, n uint64) string {
	return c.derive("revision", a.GUID, itoa(n))
}

func itoa(n uint64) string { return strconv.FormatUint(n, 10) }

func (c *call) revisionsOf(a cfApp) ([]app.Revision, error) {
	if a.status == nil {
		return nil, nil
	}
	return c.lattice.Revisions(c.r.Context(), a.App)
}

// buildWith returns the newest build of an app that has the image, or the zero value.
func (c *call) buildWith(a cfApp, image string) buildRecord {
	b, _ := first(c.buildsOf(a), "Build", func(b buildRecord) bool { return b.State == "STAGED" && b.Image == image })
	return b
}

// versionOf returns the version in the VCAP_APPLICATION of a Lattice app, which all processes of a start share. The
// result is "" if the version is missing or hidden from the user.
func versionOf(a app.App) string {
	var about struct{ Version string }
	_ = json.Unmarshal([]byte(a.Env[vcapApplication]), &about)
	return about.Version
}

// processCommands are the commands that the processes besides web have had, by versionOf and type.
type processCommands map[string]map[string]string

func (c *call) pastCommands(a cfApp) (processCommands, error) {
	all := processCommands{}
	for _, p := range a.processes {
		revisions, err := c.revisionsOf(p)
		if err != nil {
			return nil, err
		}

		for _, r := range slices.Backward(revisions) {
			if version := versionOf(r.App); version != "" {
				if all[version] == nil {
					all[version] = map[string]string{}
				}
				all[version][p.Type] = startCommand(r.App)
			}
		}
	}

	return all, nil
}

type revisionResource struct {
	common
	Version     uint64                     `json:"version"`
	Description string                     `json:"description"`
	Deployable  bool                       `json:"deployable"`
	Droplet     optionalGUID               `json:"droplet"`
	Sidecars    [0]empty                   `json:"sidecars"`
	Processes   map[string]revisionProcess `json:"processes"` // by type
}

type revisionProcess struct {
	Command *string `json:"command"`
}

func (c *call) revisionResource(a cfApp, r app.Revision, past processCommands) revisionResource {
	guid := c.revisionGUID(a, r.App.Revision)
	processes := map[string]revisionProcess{webProcess: {nullable(startCommand(r.App))}}
	for _, p := range a.processes {
		processes[p.Type] = revisionProcess{nullable(past[versionOf(r.App)][p.Type])}
	}

	return revisionResource{
		common: c.newCommon("revisions", guid, "", r.At, time.Time{}, a.RevisionMetadata[r.App.Revision], paths{
			"app": "apps/" + a.GUID, "environment_variables": "revisions/" + guid + "/environment_variables",
		}, relationships{"app": to(a.GUID)}),
		Version:     r.App.Revision,
		Description: r.Cause,
		Deployable:  true,
		Droplet:     optionalGUID{nullable(c.buildWith(a, r.App.Image).Droplet)},
		Processes:   processes,
	}
}

func (c *call) listRevisions() (any, error) {
	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}

	revisions, err := c.revisionsOf(a)
	past, err2 := c.pastCommands(a)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	var all []revisionResource
	for _, r := range revisions {
		deployed := slices.ContainsFunc(instances(a), func(in app.Instance) bool { return in.Revision == r.App.Revision })
		if c.matches("versions", itoa(r.App.Revision)) && (deployed || !strings.HasSuffix(c.r.URL.Path, "/deployed")) {
			all = append(all, c.revisionResource(a, r, past))
		}
	}
	return pageOf(c, all)
}

func (c *call) revision(a cfApp, guid string) (app.Revision, error) {
	all, err := c.revisionsOf(a)
	if err != nil {
		return app.Revision{}, err
	}
	return first(all, "Revision", func(r app.Revision) bool { return c.revisionGUID(a, r.App.Revision) == guid })
}

func (c *call) pathRevision() (cfApp, app.Revision, error) {
	apps, err := c.allApps()
	for _, a := range apps {
		if r, err := c.revision(a, c.r.PathValue("revision")); !isNotFound(err) {
			return a, r, err
		}
	}
	if err != nil {
		return cfApp{}, app.Revision{}, err
	}
	return cfApp{}, app.Revision{}, notFound("Revision")
}

func (c *call) showRevision() (any, error) {
	a, r, err := c.pathRevision()
	past, err2 := c.pastCommands(a)
	return c.revisionResource(a, r, past), cmp.Or(err, err2)
}

func (c *call) changeRevision() (any, error) {
	var in struct{ Metadata metadata }
	a, r, err := c.pathRevision()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	revisions, err := c.revisionsOf(a)
	past, err2 := c.pastCommands(a)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	kept := map[uint64]metadata{} // without the revisions that Lattice has deleted
	for _, o := range revisions {
		kept[o.App.Revision] = a.RevisionMetadata[o.App.Revision]
	}

	kept[r.App.Revision] = kept[r.App.Revision].merge(in.Metadata)
	err = c.record(&a, func(rec *appRecord) { rec.RevisionMetadata = kept })
	return c.revisionResource(a, r, past), err
}

type revisionVariables struct {
	Var   map[string]string `json:"var"`
	Links links             `json:"links"`
}

func (c *call) showRevisionVariables() (any, error) {
	a, r, err := c.pathRevision()
	a.status = &app.Status{App: r.App}
	a.Change = appChange{}
	return revisionVariables{a.variables(), c.selfLink()}, err
}
