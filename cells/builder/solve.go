package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/frontend"
	"github.com/moby/buildkit/frontend/dockerfile/builder"
	"github.com/moby/buildkit/frontend/gateway/forwarder"
	"github.com/moby/buildkit/identity"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/buildkit/session/secrets/secretsprovider"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/solver/bboltcachestorage"
	"github.com/moby/buildkit/solver/llbsolver"
	"github.com/moby/buildkit/solver/llbsolver/history"
	spb "github.com/moby/buildkit/sourcepolicy/pb"
	"github.com/moby/buildkit/util/progress/progressui"
	"github.com/moby/buildkit/worker"
	"github.com/moby/buildkit/worker/base"
	"github.com/opencontainers/go-digest"
	"github.com/tonistiigi/fsutil"
	"go.etcd.io/bbolt"

	"lattice/app"
	"lattice/cells/buildcontext"
)

// An engine is BuildKit's solver for one build.
type engine struct {
	worker   *base.Worker
	solver   *llbsolver.Solver
	sessions *session.Manager
	files    []io.Closer
}

// newEngine takes ownership of s.
func newEngine(ctx context.Context, s *store) (_ *engine, err error) {
	e := &engine{}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("open the build cache: %w", err), e.closeFiles())
		}
	}()

	if e.worker, err = base.NewWorker(ctx, s.opt); err != nil {
		return nil, err
	}

	e.files = append(e.files, e.worker)
	var all worker.Controller
	if err := all.Add(e.worker); err != nil {
		return nil, err
	}

	keys, err := bboltcachestorage.NewStore(filepath.Join(s.opt.Root, "keys.db"))
	if err != nil {
		return nil, err
	}

	e.files = append(e.files, keys)
	// The solver requires a history of builds, which is always empty.
	past, err := bbolt.Open(filepath.Join(s.opt.Root, "history.db"), 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		return nil, err
	}

	e.files = append(e.files, past)
	queue, err := history.NewQueue(history.QueueOpt{
		DB:             past,
		LeaseManager:   s.opt.LeaseManager,
		ContentStore:   s.opt.ContentStore,
		GarbageCollect: e.worker.GarbageCollect,
		GracefulStop:   ctx.Done(),
	})
	if err != nil {
		return nil, err
	}
	if e.sessions, err = session.NewManager(); err != nil {
		return nil, err
	}

	e.solver, err = llbsolver.New(llbsolver.Opt{
		CacheManager:     solver.NewCacheManager(ctx, "local", keys, worker.NewCacheResultStorage(&all)),
		Frontends:        map[string]frontend.Frontend{"dockerfile.v0": forwarder.NewGatewayForwarder(all.Infos(), builder.Build)},
		SessionManager:   e.sessions,
		WorkerController: &all,
		HistoryQueue:     queue,
	})
	return e, err
}

// close prunes the cache to its maximum size and closes all files.
func (e *engine) close(ctx context.Context) error {
	pruned := make(chan client.UsageInfo)
	go func() {
		for range pruned { // not needed
		}
	}()
	err := errors.Join(e.awaitReleases(ctx), e.worker.Prune(ctx, pruned, e.worker.GCPolicy()...))
	close(pruned)
	return errors.Join(err, e.solver.Close(), e.closeFiles())
}

// releaseTimeout limits how long a layer that is never released can delay the end of a build.
const releaseTimeout = 5 * time.Second

// awaitReleases waits while the cache may be over its limit and has layers that are in use. BuildKit releases a build's
// layers in the background after Solve has returned, and pruning skips the layers that are still held.
func (e *engine) awaitReleases(ctx context.Context) error {
	deadline := time.Now().Add(releaseTimeout)
	for time.Now().Before(deadline) {
		records, err := e.worker.DiskUsage(ctx, client.DiskUsageInfo{})
		if err != nil {
			return fmt.Errorf("measure the build cache: %w", err)
		}

		var size int64
		var inUse, isSizeUnknown bool
		for _, r := range records {
			size += r.Size
			inUse = inUse || r.InUse
			isSizeUnknown = isSizeUnknown || (r.InUse && r.Mutable) // such as a cache mount, which counts as 0 until it's released
		}

		fits := !isSizeUnknown && size < e.worker.GCPolicy()[0].MaxUsedSpace
		if fits || !inUse {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

func (e *engine) closeFiles() (err error) {
	for _, f := range e.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

const inlineDir = "/dockerfile" // has the Dockerfile if it isn't in the source

// options returns the options for the Dockerfile frontend.
func options(b app.BuilderConfig) map[string]string {
	o := map[string]string{
		"filename": b.DockerfilePath(),
		// A "# syntax=" line would download another frontend, but the built-in frontend has all stable features.
		"cmdline": "",
	}
	if b.Target != "" {
		o["target"] = b.Target
	}
	if b.NoCache {
		o["no-cache"] = ""
	}

	for name, value := range b.Args {
		o["build-arg:"+name] = value
	}
	for name, value := range b.Labels {
		o["label:"+name] = value
	}

	for name, source := range b.Contexts {
		if named, err := reference.ParseNormalizedNamed(name); err == nil { // as the frontend looks it up
			name = strings.TrimSuffix(reference.FamiliarString(named), ":latest")
		}
		o["context:"+name] = source
	}

	if b.Project != app.DefaultProject { // RUN --mount=type=cache must not show, or change, what another project has put there
		o["build-arg:BUILDKIT_CACHE_MOUNT_NS"] = b.Project + "/" + b.Args["BUILDKIT_CACHE_MOUNT_NS"]
	}
	return o
}

// tagPolicy makes BuildKit use the images that names stand for in the project.
func tagPolicy(tags []app.ImageTag) *spb.Policy {
	policy := &spb.Policy{}
	for _, t := range tags {
		from, err1 := reference.ParseDockerRef(t.Name)
		to, err2 := reference.ParseDockerRef(app.QualifiedImage(t.Image))
		if err1 == nil && err2 == nil && t.Digest != "" && !strings.Contains(t.Name, "@") {
			policy.Rules = append(policy.Rules, &spb.Rule{
				Action:   spb.PolicyAction_CONVERT,
				Selector: &spb.Selector{Identifier: "docker-image://" + from.String(), MatchType: spb.MatchType_EXACT},
				Updates:  &spb.Update{Identifier: "docker-image://" + to.Name() + "@" + t.Digest},
			})
		}
	}

	return policy
}

// solve builds the source files in dir, pushes the image, and returns its
// digest.
func (e *engine) solve(ctx context.Context, order app.BuilderConfig, dir string, out io.Writer) (string, error) {
	s, err := e.shareSource(ctx, dir, order.Build)
	if err != nil {
		return "", err
	}
	defer s.Close()

	to, err := e.worker.Exporter(client.ExporterImage, e.sessions)
	if err != nil {
		return "", err
	}

	push, err := to.Resolve(ctx, 0, map[string]string{"name": app.QualifiedImage(order.Image), "push": "true", "oci-mediatypes": "true"})
	if err != nil {
		return "", err
	}

	before := buildcontext.ReadOOM()
	id := identity.NewID()
	log := &buildLog{steps: map[digest.Digest]*step{}}
	printed := make(chan error, 1)
	go func() { printed <- e.printProgress(context.WithoutCancel(ctx), id, log, out) }()
	done, err := e.solver.Solve(ctx, id, s.ID(), frontend.SolveRequest{Frontend: "dockerfile.v0", FrontendOpt: options(order)}, 0,
		llbsolver.ExporterRequest{Exporters: []exporter.ExporterInstance{stableExporter{push}}},
		nil, nil, true, tagPolicy(order.Tags), "", false)
	printErr := <-printed
	if err := cmp.Or(err, printErr); err != nil {
		return "", log.explainError(err, buildcontext.WhyKilled(before, buildcontext.ReadOOM(), order.MemoryMB, order.AdviceOnLimit("memory")))
	}
	return done.ExporterResponse["containerimage.digest"], nil
}

// shareSource creates the session through which the solver reads the source
// files and the secrets, by ID.
func (e *engine) shareSource(ctx context.Context, dir string, b app.Build) (*session.Session, error) {
	files, err := fsutil.NewFS(dir)
	if err != nil {
		return nil, err
	}

	dockerfile := files
	if b.Inline != "" {
		if err := errors.Join(os.MkdirAll(inlineDir, 0o755),
			os.WriteFile(filepath.Join(inlineDir, b.DockerfilePath()), []byte(b.Inline), 0o600)); err != nil {
			return nil, err
		}
		if dockerfile, err = fsutil.NewFS(inlineDir); err != nil {
			return nil, err
		}
	}

	var sources []secretsprovider.Source
	for id := range b.Secrets {
		sources = append(sources, secretsprovider.Source{ID: id, FilePath: filepath.Join(app.BuildSecretsDir, id)})
	}

	store, err := secretsprovider.NewStore(sources)
	if err != nil {
		return nil, err
	}

	dirs := filesync.StaticDirSource{"context": files, "dockerfile": dockerfile}
	if err := addContexts(dirs, dir, b); err != nil {
		return nil, err
	}

	s, err := session.NewSession(ctx, "source")
	if err != nil {
		return nil, err
	}

	s.Allow(secretsprovider.NewSecretProvider(store))
	s.Allow(filesync.NewFSSyncProvider(dirs))
	go func() {
		_ = s.Run(ctx, func(ctx context.Context, _ string, meta map[string][]string) (net.Conn, error) {
			here, there := net.Pipe()
			go func() { _ = e.sessions.HandleConn(ctx, there, meta) }() // until the session is closed
			return here, nil
		})
	}()
	return s, nil
}

// addContexts moves the directories of additional contexts out of the source, and adds them to dirs.
func addContexts(dirs filesync.StaticDirSource, source string, b app.Build) error {
	for _, from := range b.Contexts {
		if number, local := strings.CutPrefix(from, "local:"); local && dirs[number] == nil {
			dir := "/context-" + number
			err := os.Rename(filepath.Join(source, app.BuildContextPrefix+number), dir)
			if err != nil {
				return fmt.Errorf("read an additional context: %w", err)
			}
			dirs[number], err = fsutil.NewFS(dir)
			if err != nil {
				return fmt.Errorf("read an additional context: %w", err)
			}
		}
	}

	return nil
}

// printProgress prints the progress of the build and records it.
func (e *engine) printProgress(ctx context.Context, id string, log *buildLog, out io.Writer) error {
	d, err := progressui.NewDisplay(imageNameWriter{out}, progressui.PlainMode)
	if err != nil {
		return err
	}

	updates := make(chan *client.SolveStatus)
	printed := make(chan *client.SolveStatus)
	statusErr := make(chan error, 1)
	go func() { statusErr <- e.solver.Status(ctx, id, updates) }() // waits for the build to start

	go func() {
		defer close(printed)
		for st := range updates {
			log.update(st)
			printed <- st
		}
	}()
	_, err = d.UpdateFrom(ctx, printed)
	return errors.Join(err, <-statusErr)
}
