package cloudfoundry

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"io"
	"path"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/apply/yaml"
)

// A droplet is an image, and is stored as part of the build's record.

type dropletResource struct {
	common
	State             string             `json:"state"`
	Error             *string            `json:"error"`
	Lifecycle         dropletLifecycle   `json:"lifecycle"`
	ExecutionMetadata string             `json:"execution_metadata"`
	ProcessTypes      map[string]string  `json:"process_types"` // commands by type
	Image             string             `json:"image"`
	Checksum          *checksum          `json:"checksum"` // this and the next two are null for a Docker image
	Buildpacks        []dropletBuildpack `json:"buildpacks"`
	Stack             *string            `json:"stack"`
}

type dropletLifecycle struct {
	Type string `json:"type"`
	Data empty  `json:"data"`
}

type dropletBuildpack struct {
	Name         string  `json:"name"` // as written by the user
	Counterpart  string  `json:"buildpack_name"`
	DetectOutput *string `json:"detect_output"`
	Version      *string `json:"version"`
}

func (c *call) dropletResource(a cfApp, b buildRecord) dropletResource {
	links := paths{"app": "apps/" + b.App, "assign_current_droplet": "apps/" + b.App + "/relationships/current_droplet"}
	if b.Package != "" {
		links["package"] = "packages/" + b.Package
	} else {
		links["upload"] = "droplets/" + b.Droplet + "/upload"
	}

	r := dropletResource{
		common:       c.newCommon("droplets", b.Droplet, "", b.CreatedAt, time.Time{}, b.DropletMetadata, links, relationships{"app": to(b.App)}),
		State:        b.State,
		Error:        nullable(c.buildError(b)),
		Lifecycle:    dropletLifecycle{Type: a.Lifecycle},
		Image:        b.Image,
		ProcessTypes: b.processTypes(),
	}
	if b.State == "STAGING" {
		r.State = "PROCESSING_UPLOAD"
	}

	if _, digest, built := strings.Cut(b.Image, "@sha256:"); built && a.Lifecycle != "docker" {
		r.Checksum = &checksum{"sha256", &digest}
		r.Stack = new(cmp.Or(a.Stack, defaultStack))
		r.Buildpacks = []dropletBuildpack{}
		for _, name := range b.Buildpacks {
			p, _ := resolveBuildpack(name, new(warnings)) // without a counterpart, the name stays the same
			r.Buildpacks = append(r.Buildpacks, dropletBuildpack{Name: name, Counterpart: cmp.Or(p.id, p.name, name)})
		}
	}
	return r
}

func (c *call) listDroplets() (any, error) {
	apps, err := c.wantedApps()
	if err != nil {
		return nil, err
	}

	inPath := c.r.PathValue("package")
	var all []dropletResource
	for _, a := range apps {
		for _, b := range c.buildsOf(a) {
			if b, err = c.follow(b, 0); err != nil {
				return nil, err
			}
			if b.Droplet != "" && c.matches("current", strconv.FormatBool(b.Droplet == c.dropletOf(a))) &&
				(inPath == "" || inPath == b.Package) && c.matches("states", b.State) && c.matches("package_guids", b.Package) {
				all = append(all, c.dropletResource(a, b))
			}
		}
	}

	return pageOf(c, all)
}

func (c *call) pathDroplet(guid string) (cfApp, buildRecord, error) {
	return findInApps(c, "Droplet", c.buildsOf, func(b buildRecord) bool { return b.Droplet != "" && b.Droplet == guid })
}

func (c *call) showDroplet() (any, error) {
	a, b, err := c.pathDroplet(c.r.PathValue("droplet"))
	if err != nil {
		return nil, err
	}
	b, err = c.follow(b, holdTime)
	if err != nil {
		return nil, err
	}
	return c.dropletResource(a, b), nil
}

func (c *call) currentDroplet() (cfApp, buildRecord, error) {
	a, err := c.pathApp()
	if err != nil {
		return a, buildRecord{}, err
	}

	for _, b := range c.buildsOf(a) {
		if b.Droplet != "" && b.Droplet == c.dropletOf(a) {
			return a, b, nil
		}
	}
	return a, buildRecord{}, notFound("Droplet")
}

func (c *call) showCurrentDroplet() (any, error) {
	a, b, err := c.currentDroplet()
	if err != nil {
		return nil, err
	}
	return c.dropletResource(a, b), nil
}

func (c *call) showDropletRelation() (any, error) {
	a, b, err := c.currentDroplet()
	if err != nil {
		return nil, err
	}
	return c.dropletRelation(a, b.Droplet), nil
}

func (c *call) dropletRelation(a cfApp, droplet string) relationship {
	out := to(droplet)
	path := "/v3/apps/" + a.GUID
	out.Links = links{"self": c.link(path + "/relationships/current_droplet"), "related": c.link(path + "/droplets/current")}
	return out
}

func (c *call) setDroplet() (any, error) {
	var in ref
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	a, err := c.pathApp()
	if err != nil {
		return nil, err
	}
	if err := c.useDroplet(&a, in.Data.GUID); err != nil {
		return nil, err
	}
	return c.dropletRelation(a, in.Data.GUID), nil
}

func (c *call) stagedDroplet(a cfApp, guid string) (buildRecord, error) {
	return first(c.buildsOf(a), "Droplet", func(b buildRecord) bool { return b.Droplet == guid && b.State == "STAGED" })
}

// useDroplet makes a droplet the image of the next start.
func (c *call) useDroplet(a *cfApp, guid string) error {
	b, err := c.stagedDroplet(*a, guid)
	if err != nil {
		return unprocessable("Unable to assign current droplet. Ensure the droplet exists and belongs to this app.")
	}
	if _, recorded := c.builds.get(b.GUID); !recorded { // it stands for the image that the app has
		return nil
	}

	from, _ := c.packages.get(b.Package)
	command := startCommand(a.next())
	current, _ := c.stagedDroplet(*a, c.dropletOf(*a))
	if err := c.addDropletProcesses(a, b); err != nil {
		return err
	}

	access := b.Access
	if len(access.BasicAuth) == 0 && len(current.Access.BasicAuth) == 0 { // a password that no Staticfile has set stays
		access.BasicAuth = a.next().Access.BasicAuth
	}

	return c.record(a, func(rec *appRecord) {
		if rec.Launcher != b.Launcher {
			rec.Launcher = b.Launcher
			rec.Change.Command = &command
		}

		rec.Droplet = guid
		rec.Change.Image = &b.Image
		rec.Change.Pull = true
		rec.Change.Username = from.Username
		rec.Change.Password = from.Password
		if !b.Access.IsZero() || !current.Access.IsZero() { // else they are from a file of ltc
			rec.Change.Access = &access
		}
		if from.Type == "docker" {
			rec.Lifecycle = "docker"
		}
	})
}

// createDroplet adds a droplet that waits for an upload, or a copy of another droplet.
func (c *call) createDroplet() (any, error) {
	var in struct {
		ProcessTypes  map[string]string `json:"process_types"`
		Relationships struct{ App ref }
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	a, err := c.app(in.Relationships.App.Data.GUID)
	b := buildRecord{State: "AWAITING_UPLOAD", Command: in.ProcessTypes[webProcess], Processes: withoutWeb(in.ProcessTypes)}
	if err == nil && c.query.Has("source_guid") {
		if _, b, err = c.pathDroplet(c.query.Get("source_guid")); err == nil && b.State != "STAGED" {
			err = unprocessable("Source droplet is not staged.")
		}
	}
	if err != nil {
		return nil, err
	}

	b.GUID = app.NewGUID()
	b.Droplet = app.NewGUID()
	b.App = a.GUID
	b.Package = ""
	b.Task = ""
	b.User = c.who.Name
	b.CreatedAt = time.Now()
	if err := c.builds.put(b.GUID, b); err != nil {
		return nil, err
	}
	return c.dropletResource(a, b), c.removeBuilds(a.GUID, keptBuilds)
}

func (c *call) changeDroplet() (any, error) {
	var in struct{ Metadata metadata }
	a, b, err := c.pathDroplet(c.r.PathValue("droplet"))
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	b, err = c.updateBuild(b.GUID, func(b *buildRecord) { b.DropletMetadata = b.DropletMetadata.merge(in.Metadata) })
	return c.dropletResource(a, b), err
}

func (c *call) deleteDroplet() (any, error) {
	a, b, err := c.pathDroplet(c.r.PathValue("droplet"))
	if err != nil {
		return nil, err
	}
	if b.Droplet == c.dropletOf(a) {
		return nil, unprocessable("The droplet is the current one of %s: assign another one first.", a.Name)
	}
	return nil, c.builds.delete(b.GUID)
}

// uploadDroplet builds an image of a droplet file of Cloud Foundry. The job of the answer is that build.
func (c *call) uploadDroplet() (any, error) {
	a, b, err := c.pathDroplet(c.r.PathValue("droplet"))
	if err != nil {
		return nil, err
	}
	if b.State != "AWAITING_UPLOAD" {
		return nil, unprocessable("Droplet may be uploaded only once. Create a new droplet to upload bits.")
	}

	name := app.NewGUID() + ".tgz"
	if _, err := c.receiveBits(name, a.project()); err != nil {
		return nil, err
	}
	defer c.removeUpload(name)

	f, err := c.openUpload(name)
	if err != nil {
		return nil, err
	}

	command, err := dropletCommand(f)
	if err != nil {
		f.Close()
		return nil, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		f.Close()
		return nil, err
	}

	b.State = "STAGING"
	b.Launcher = launchProfile
	b.Command = cmp.Or(b.Command, command)

	base := stackImage(a.Stack, c.cfg.RunImage)
	if strings.HasPrefix(a.Stack, "cflinuxfs") { // droplets need the libraries that they were built with
		base = "cloudfoundry/" + a.Stack
	}
	if err := c.startBuild(&b, a, app.Build{Inline: dockerfile(base, "/home/vcap", b)}, f); err != nil {
		return nil, err
	}

	c.w.Header().Set("Location", c.url("/v3/jobs/"+b.Droplet))
	return c.dropletResource(a, b), c.builds.put(b.GUID, b)
}

// dropletCommand returns the start command in a droplet file, or "" if there is no command.
func dropletCommand(r io.Reader) (string, error) {
	invalid := unprocessable("The file is not a droplet: that is a gzipped tar file with a directory named app. " +
		"For a file from `ltc export-droplet DROPLET`, use `ltc import-droplet DROPLET FILE`.")
	gz, err := gzip.NewReader(r)
	if err != nil {
		return "", invalid
	}

	var info struct {
		Command string `json:"start_command"`
	}
	files := tar.NewReader(io.LimitReader(gz, app.DefaultBuildDiskMB<<20))
	hasApp := false
	for {
		h, err := files.Next()
		if err == io.EOF && hasApp {
			return info.Command, nil
		} else if err != nil {
			return "", invalid
		}

		name := path.Clean(h.Name)
		hasApp = hasApp || strings.HasPrefix(name, "app/")
		if name != "staging_info.yml" {
			continue
		}

		data, err := io.ReadAll(io.LimitReader(files, maxInfoBytes))
		docs, yamlErr := yaml.Documents(data)
		if err != nil || yamlErr != nil || (len(docs) > 0 && yaml.DecodeKnown(docs[0], &info) != nil) {
			return "", unprocessable("The file staging_info.yml in the droplet is not valid YAML.")
		}
	}
}
