package app

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// Limits and defaults for Build.
const (
	DefaultBuildMemoryMB = 1024
	DefaultBuildDiskMB   = 8192
	maxSharedBuildMB     = 8192 // the most memory that a build gets without asking
	minBuildMemoryMB     = 128  // the least to which SizedFor lowers the defaults
	minQuotaBuildMB      = 256  // the least to which WithinQuota lowers the memory
	minBuildDiskMB       = 32
	DefaultBuildTimeout  = 30 * time.Minute
	MaxProjectBuilds     = 8 // concurrent builds by users other than admins; further builds wait
	MaxBuildArgs         = 256
	MaxBuildArgBytes     = 32 << 10
	MaxInlineBytes       = 64 << 10 // of Build.Inline

	BuildContextPrefix = ".lattice-context-" // of directories in the source; see Build.Contexts
	BuildSecretsDir    = "/run/secrets"      // path of Build.Secrets in the container, by ID
	// BuildPort is the loopback port on which a build container receives the BuilderConfig and the source.
	BuildPort          = 9
	BuildImage         = "lattice/builder"              // bundled image that builds Dockerfiles
	BuildResultFile    = "/build.json"                  // path of the BuildResult in the container
	BuildProgram       = "/dev/lattice/lattice-builder" // path of the Dockerfile builder in the container
	HelperProgram      = "/dev/lattice-helper"          // in every container; runs buildpacks and copies files
	BuildpacksLauncher = "/cnb/lifecycle/launcher"      // in images from buildpacks; sets their variables, such as PATH
	BuildCacheLock     = "lock"                         // the file in the build cache that is locked with flock while the cache is in use
	RegistrySocket     = "/run/lattice/registry.sock"
	BuildHeader        = "X-Lattice-Build" // marks registry requests from a build, which are authorized only by the build's token
)

// DeploySource, followed by a deploy's ID, is the Build.Source of that deploy's builds. No directory name has this prefix.
const DeploySource = "deploy/"

// A Build describes how to build an image from source. Builds run as tasks.
type Build struct {
	Image  string `json:"image"`          // name of the new image: cluster/NAME[:TAG]
	Source string `json:"from,omitempty"` // where the source came from, for display only

	// Named says that the user has chosen the image's name, as with 'ltc image build'. A common name then stays common, although it may
	// look like the name that a project's deploy would choose.
	Named bool `json:"named,omitempty"`

	Dockerfile string            `json:"dockerfile,omitempty"`              // path in the source; empty: Dockerfile
	Inline     string            `json:"inline,omitempty" secret:"command"` // content of the Dockerfile, in place of a file in the source
	Target     string            `json:"target,omitempty"`                  // the build stage to stop at; defaults to the last stage
	Args       map[string]string `json:"args,omitempty" secret:"value"`     // build arguments, or the environment of buildpacks
	NoCache    bool              `json:"no_cache,omitempty"`                // don't use the build cache
	// names of the project's secrets by the ID that RUN --mount=type=secret uses
	Secrets map[string]string `json:"secrets,omitempty"`

	Labels map[string]string `json:"labels,omitempty" secret:"value"` // of the new image

	// Contexts holds the named build contexts for FROM and COPY --from. A value is docker-image://IMAGE, or
	// local:NUMBER for the directory in the source whose name is BuildContextPrefix followed by that number.
	Contexts map[string]string `json:"contexts,omitempty"`
	// ProjectTags resolves the names of base images to the project's image tags, where such tags exist.
	ProjectTags bool `json:"project_tags,omitempty"`

	// Projects lists the projects that the build's user is limited to, and whose images and cache the build can use. An
	// empty list means all projects. Set by the brain.
	Projects []string `json:"projects,omitempty"`
	// CommonImages also lets the build pull cluster images that belong to no project. Set by the brain.
	CommonImages bool `json:"common_images,omitempty"`
	// ForkCache names the cache of a build in a fork, which is never its parent's. Set by the brain.
	ForkCache string `json:"fork_cache,omitempty"`
	// Notes say which of its parent's credentials a build in a fork doesn't get. Set by the brain.
	Notes []string `json:"notes,omitempty"`

	Builder    string   `json:"builder,omitempty"`    // buildpack builder image; empty: build a Dockerfile
	Buildpacks []string `json:"buildpacks,omitempty"` // ID[@VERSION] of the builder's buildpacks, in order; detected if empty

	// Services of the project, which buildpacks find in VCAP_SERVICES, and to which Args can refer.
	Services []ServiceBinding `json:"services,omitempty"`

	// CloudFoundry prepares a buildpack image for `cf push`: the app is in /home/vcap/app and can write there,
	// variables such as HOME and LANG are set, and profile scripts run before the processes. The output of any kind of
	// build then includes the usual staging lines.
	CloudFoundry bool `json:"cloudfoundry,omitempty"`
}

// CacheName returns the name of the cache for a Dockerfile build in a project, or "" for the shared cache. Users can
// read and change the cache in a session, so only builds with access to the images of the same projects share a cache.
func (b Build) CacheName(project string) string {
	switch {
	case b.ForkCache != "":
		return b.ForkCache
	case len(b.Projects) == 0:
		return ""
	case b.CommonImages: // set only for deploys, which have a single project
		return project + "+common"
	case len(b.Projects) == 1:
		return project
	}

	sum := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(b.Projects)), " ")))
	return fmt.Sprintf("%s+%x", project, sum[:16])
}

// A BuildRequest is a Build with resource limits. Zero values select the defaults.
type BuildRequest struct {
	Build
	Project   string   `json:"project,omitempty"`    // of the task; empty: DefaultProject
	Platform  string   `json:"platform,omitempty"`   // of the cell that builds, and so of the image; if empty, any cell builds
	MemoryMB  int      `json:"memory_mb,omitempty"`  // memory limit in MiB; 0: the default
	DiskMB    int      `json:"disk_mb,omitempty"`    // the disk space for the source and the new layers, in MiB
	CPUWeight int      `json:"cpu_weight,omitempty"` // 1 to 100; 0: the default
	Timeout   Duration `json:"timeout,omitzero"`     // 0: DefaultBuildTimeout

	// PreferredMemoryMB, in MiB, replaces the default of MemoryMB. The build gets less if no cell or quota has that much left.
	PreferredMemoryMB int `json:"preferred_memory_mb,omitempty"`
}

// BuilderConfig is the configuration that a build container receives before the source.
type BuilderConfig struct {
	Build
	Token string `json:"token" secret:"value"` // for the registry; valid while the build runs

	Project string `json:"project,omitempty"` // of the task

	Tags []ImageTag `json:"tags,omitempty"` // see Build.ProjectTags

	MemoryMB int `json:"memory_mb"`
	DiskMB   int `json:"disk_mb"`
}

// AdviceOnLimit says how to raise the build's limit for a resource, which is memory or disk.
func (c BuilderConfig) AdviceOnLimit(resource string) string {
	project := cmp.Or(c.Project, DefaultProject)
	return fmt.Sprintf("--%s-mb for a single build, or for all with 'ltc project quota %s --build-%[1]s SIZE'", resource, project)
}

// A BuildResult is the outcome of a build.
type BuildResult struct {
	Image  string `json:"image,omitempty"`  // name of the built image
	Digest string `json:"digest,omitempty"` // sha256:…; empty: no image was built
	Error  string `json:"error,omitempty"`  // reason for the failure, with the last lines of the failed step

	Processes map[string]string `json:"processes,omitempty"` // command lines by type, if Build.CloudFoundry is set
}

// Prefixes of BuildResult.Error.
const (
	NoBuildpackDetected = "none of the builder's buildpacks supports this source code"
	BuildpackFailed     = "a buildpack failed to build"
)

// BuildInfo records how an image in the cluster's registry was built.
type BuildInfo struct {
	At         time.Time `json:"at"`
	BuiltWith  string    `json:"by"`              // Dockerfile path or builder image
	Buildpacks bool      `json:"packs,omitempty"` // built with buildpacks: BuiltWith is a builder image
	Source     string    `json:"from"`            // see Build.Source
	Task       string    `json:"task"`            // name of the build's task
	Named      bool      `json:"named,omitempty"` // see Build.Named
}

// BuiltWith returns the builder image or the path of the Dockerfile.
func (b Build) BuiltWith() string {
	if b.Builder != "" {
		return b.Builder
	}
	return b.DockerfilePath()
}

// DockerfilePath returns the path of the Dockerfile in the source.
func (b Build) DockerfilePath() string {
	if b.Dockerfile == "" {
		return "Dockerfile"
	}
	return path.Clean(b.Dockerfile)
}

// Validate returns an ErrInvalid that describes all problems of b. The syntax of image names is not checked.
func (b Build) Validate() error {
	var p problems
	if !strings.HasPrefix(b.Image, ClusterImagePrefix) || strings.Contains(b.Image, "@") {
		p.add("can't build an image named %s: use %sNAME or %[2]sNAME:TAG", quote(b.Image), ClusterImagePrefix)
	}

	file := b.DockerfilePath()
	if path.IsAbs(file) || file == ".." || strings.HasPrefix(file, "../") || strings.ContainsFunc(file, isControl) {
		p.add("the Dockerfile %s must be inside the build directory", quote(b.Dockerfile))
	}
	if len(b.Inline) > MaxInlineBytes || (b.Inline != "" && (b.Dockerfile != "" || b.Builder != "")) {
		p.add("an inline Dockerfile can have %d bytes, and replaces a file and a builder: use one of them", MaxInlineBytes)
	}
	if b.Builder != "" && (b.Dockerfile != "" || b.Target != "") {
		p.add("a builder can't be combined with a Dockerfile or target: use one or the other")
	}
	if b.Builder == "" && len(b.Buildpacks) > 0 {
		p.add("buildpacks need a builder image: set one")
	}
	if b.Builder == "" && len(b.Services) > 0 && len(b.ReferencedVariables()) == 0 {
		p.add("only buildpacks can use services: use secrets in a Dockerfile")
	}
	if len(b.Args) > MaxBuildArgs || len(b.Buildpacks) > MaxBuildArgs {
		p.add("too many build arguments or buildpacks: the limit is %d each", MaxBuildArgs)
	}

	for _, name := range slices.Sorted(maps.Keys(b.Args)) {
		if !isEnvName(name) || len(b.Args[name]) > MaxBuildArgBytes || hasNUL(b.Args[name]) {
			p.add("invalid build argument %s: use NAME=VALUE with a value of at most %d bytes", quote(name), MaxBuildArgBytes)
		}
	}

	if (b.Builder != "" && len(b.Secrets) > 0) || len(b.Secrets) > MaxSecretFiles {
		p.add("only Dockerfiles can use secrets, and at most %d", MaxSecretFiles)
	}
	for _, id := range slices.Sorted(maps.Keys(b.Secrets)) {
		if !buildSecretID().MatchString(id) || !secretName().MatchString(b.Secrets[id]) {
			p.add("invalid secret %s with the ID %s: use letters, digits, - and _", quote(b.Secrets[id]), quote(id))
		}
	}

	for _, text := range append([]string{b.Source, b.Target}, b.Buildpacks...) {
		if len(text) > MaxPathBytes || strings.ContainsFunc(text, isControl) {
			p.add("%s is too long or contains control characters", quote(text))
		}
	}

	p.buildInputs(b)
	return p.err()
}

func (p *problems) buildInputs(b Build) {
	size := 0
	for name, value := range b.Labels {
		size += len(name) + len(value) + 1
	}

	for _, name := range slices.Sorted(maps.Keys(b.Contexts)) {
		size += len(name) + len(b.Contexts[name])
		if !buildContext().MatchString(b.Contexts[name]) {
			p.add("invalid build context %s: use docker-image://IMAGE or local:NUMBER", quote(name))
		}
	}

	if size > MaxInlineBytes || (size > 0 && b.Builder != "") {
		p.add("only Dockerfiles can have labels and additional contexts, and at most %d bytes of them", MaxInlineBytes)
	}
}

var buildContext = lazyRegexp(`^(docker-image://[[:graph:]]+|local:[0-9]{1,3})$`)

var buildSecretID = lazyRegexp(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$`)

// WithLimitsOf returns r with the limits of a project in place of those that it leaves open. If the project has none for memory, and no
// quota either, r prefers half of what is free on the emptiest cell.
func (r BuildRequest) WithLimitsOf(p Project, cells []Cell) BuildRequest {
	share := DefaultBuildMemoryMB
	hasQuota := p.Quota.MemoryMB != nil || p.SharedQuota.MemoryMB != nil
	for _, c := range cells {
		if c.State == CellAlive && !c.Draining && c.HostStatus != nil && !hasQuota {
			freeMB := min(c.Capacity.MemoryMB-c.Used.MemoryMB, c.HostStatus.MemoryFreeMB)
			share = max(share, min(freeMB/2, maxSharedBuildMB))
		}
	}

	r.PreferredMemoryMB = cmp.Or(r.PreferredMemoryMB, p.BuildMemoryMB, share)
	r.DiskMB = cmp.Or(r.DiskMB, p.BuildDiskMB)
	return r
}

// WithinQuota lowers PreferredMemoryMB, if set, to the memory remaining in the quotas of r's project. projects must
// include their usage.
func (r BuildRequest) WithinQuota(projects []Project) BuildRequest {
	i := slices.IndexFunc(projects, func(p Project) bool { return p.Name == cmp.Or(r.Project, DefaultProject) })
	if i < 0 {
		return r
	}

	own := projects[i]
	sharedMB := 0
	for _, p := range projects {
		if p.SharedQuota.Name == own.SharedQuota.Name {
			sharedMB += p.Usage.MemoryMB
		}
	}

	fit := func(limit *int, used int) {
		if limit != nil {
			r.PreferredMemoryMB = min(r.PreferredMemoryMB, max(minQuotaBuildMB, *limit-used))
		}
	}

	fit(own.Quota.MemoryMB, own.Usage.MemoryMB)
	fit(own.SharedQuota.MemoryMB, sharedMB)
	return r
}

// SizedFor returns r with limits that fit on some cell once that cell's tasks have ended. Unset limits get the
// defaults, or less. The error is an ErrInvalid if cells are available but all lack room, or if no available cell has
// the platform that r names.
func (r BuildRequest) SizedFor(cells []Cell, tasks []Task) (BuildRequest, error) {
	ending := map[string]Resources{} // by cell
	for _, t := range tasks {
		if at := t.CurrentAttempt(); at != nil {
			sum := ending[at.Cell]
			sum.Add(t.App.Resources(), 1)
			ending[at.Cell] = sum
		}
	}

	wanted := App{Spec: Spec{PlacementRules: PlacementRules{Platform: NormalizePlatform(r.Platform)}}}
	var best *BuildRequest
	var lacks []string
	for _, c := range cells {
		if !c.IsConnected() || c.Draining || !wanted.RunsOn(c.Platform) {
			continue
		}

		free := c.Capacity
		s := r
		free.Add(c.Used, -1)
		free.Add(ending[c.ID], 1)

		// These leave some for the apps, whose needs may change before the build is placed.
		s.MemoryMB = cmp.Or(r.MemoryMB, max(minBuildMemoryMB, min(cmp.Or(r.PreferredMemoryMB, DefaultBuildMemoryMB), free.MemoryMB*7/8)))
		s.DiskMB = cmp.Or(r.DiskMB, max(minBuildDiskMB, min(DefaultBuildDiskMB, free.DiskMB*7/8)))
		switch {
		case s.MemoryMB > free.MemoryMB:
			lacks = append(lacks, fmt.Sprintf("it needs %d MiB of memory, and %s has %d MiB left", s.MemoryMB, c.ID, max(0, free.MemoryMB)))
		case s.DiskMB > free.DiskMB:
			lacks = append(lacks, fmt.Sprintf("it needs %d MiB of disk, and %s has %d MiB left", s.DiskMB, c.ID, max(0, free.DiskMB)))
		case best == nil || cmp.Or(cmp.Compare(s.MemoryMB, best.MemoryMB), cmp.Compare(s.DiskMB, best.DiskMB)) > 0:
			best = &s
		}
	}

	switch {
	case best != nil:
		return *best, nil
	case lacks != nil:
		return r, Invalid("no cell has room for the build: %s; ask for less, stop an app or add a cell",
			strings.Join(lacks[:min(len(lacks), 3)], "; "))
	case r.Platform != "":
		return r, Invalid("no cell of the platform %s can run the build: 'ltc cells' shows the cells and their platforms", quote(r.Platform))
	}
	return r, nil // the task waits for a cell, and says so
}

// Task returns the task that runs the build.
func (r BuildRequest) Task() Task {
	a := App{
		Spec: Spec{
			Image:     BuildImage,
			User:      "0:0",
			Command:   []string{BuildProgram},
			MemoryMB:  cmp.Or(r.MemoryMB, DefaultBuildMemoryMB),
			DiskMB:    cmp.Or(r.DiskMB, DefaultBuildDiskMB),
			CPUWeight: r.CPUWeight,
		},
		Scale:   Scale{Instances: 1},
		Routing: Routing{NoRoutes: true},
	}

	a.PlacementRules.Platform = r.Platform
	a.Services = r.Services
	if r.Builder != "" {
		a.Image = r.Builder
		a.Command = []string{HelperProgram, "buildpacks"}
	}

	for _, id := range slices.Sorted(maps.Keys(r.Secrets)) {
		a.Secrets = append(a.Secrets, SecretFile{Secret: r.Secrets[id], Path: path.Join(BuildSecretsDir, id), Mode: "0400"})
	}

	b := r.Build
	name := TaskName(buildPrefix + path.Base(strings.TrimPrefix(b.Image, ClusterImagePrefix)))
	return Task{
		Name: JoinName(name, r.Project),
		App:  a,
		TaskOptions: TaskOptions{
			Build:      &b,
			ResultFile: BuildResultFile,
			Timeout:    Duration(cmp.Or(time.Duration(r.Timeout), DefaultBuildTimeout)),
		},
	}
}
