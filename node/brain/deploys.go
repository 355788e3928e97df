package brain

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"sync"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/internal/backoff"
	"lattice/leader/deploys"
)

// openDeploys loads the deploys that the brain has run for users. serveAPI lets new deploys run.
func (l *leader) openDeploys() (err error) {
	l.deploys, err = deploys.Open(deploys.Config{
		Dir:         filepath.Join(l.cfg.DataDir, "deploys"),
		Disk:        l.disk,
		Store:       l.store,
		Apps:        appsAPI{l.sched, l},
		Snapshots:   l.snapshots,
		Term:        l.store.Term(),
		Scheduler:   l.sched,
		Registry:    l.images.Registry,
		CheckApp:    l.checkRestore,
		CheckSecret: l.checkSecretUsers,
		Caller:      l.deployCaller,
		Users:       l.directory.Users,
		Emit:        l.journal.Emit,
		Log:         l.log.With("part", "deploys"),
		RemovePreviews: func(ctx context.Context, project string) ([]string, error) {
			return l.forks.RemoveGenerated(ctx, project)
		},
		OpenRequests: l.requestsInFlight,
		OpenSession: func(ctx context.Context, spec sessions.Spec) (sessions.Conn, error) {
			s, err := l.broker.Open(ctx, ctx, spec)
			if err != nil {
				return nil, err // s would be a non-nil interface with a nil pointer
			}
			return s, nil
		},
		Routers:        l.publicRouters,
		BoundVariables: l.databases.BoundVariables,
		Operations:     l.operations,
		WithEngine: func(ctx context.Context, who app.Principal, use func(*apply.Env) error) error {
			return l.forks.WithEngine(ctx, who, use)
		},
	})
	if err == nil {
		l.images.KeepFor(l.deploys)
		l.operations.SetReleases(l.deploys)
		l.snapshots.SetReleases(l.deploys)
	}
	return err
}

// publicRouters returns what decides the URLs of apps. The router may have yet to learn this term's settings for ACME.
func (l *leader) publicRouters() app.Routers {
	r := l.ingress.Routers(l.cfg.Domain)
	r.ACME = l.cfg.Router.ACMEURL != ""
	r.DNSChallenge = l.cfg.Router.ACMEDNS != ""
	return r
}

// checkRestore returns an error unless the principal of ctx can give an app an earlier state.
func (l *leader) checkRestore(ctx context.Context, now, earlier app.App) error {
	if err := l.checkEntry(ctx, earlier.Name, earlier); err != nil {
		return err
	}
	if err := l.checkNFSServers(ctx, earlier.Name, now.Volumes, earlier.Volumes); err != nil {
		return err
	}
	return l.images.CheckKept(ctx, earlier)
}

// serveDeploys lets deploys, forks and interrupted operations use the API until ctx or the term ends.
// stop interrupts them, and waits for that.
func (l *leader) serveDeploys(ctx context.Context, api http.Handler) (stop func()) {
	l.operations.EndWith(ctx)
	l.operations.EndWith(l.store.Term())

	ctx, cancel := context.WithCancel(ctx)
	unwatch := context.AfterFunc(l.store.Term(), cancel)
	var serving sync.WaitGroup
	serving.Go(func() {
		l.cancelBuildsOfDeploys(ctx)
		l.deploys.Serve(ctx, api)
	})
	serving.Go(func() { l.forks.Serve(ctx, api) })
	serving.Go(func() { l.settleOperations(ctx) })
	return func() { unwatch(); cancel(); serving.Wait() }
}

// settleOperations finishes or undoes interrupted operations once the cells have had time to report, until ctx ends. The routes don't wait
// for a cell whose instances are only stopping, and a resumed stop would take those for gone.
func (l *leader) settleOperations(ctx context.Context) {
	if !backoff.Sleep(ctx, missingCellTimeout) {
		return
	}

	select {
	case <-l.routesReady:
		l.operations.Serve(ctx)
	case <-ctx.Done():
	}
}

// cancelBuildsOfDeploys cancels the builds that the deploys of an earlier term have left. Nobody would use their images, and the next
// deploy would have to wait for the cache that they hold.
func (l *leader) cancelBuildsOfDeploys(ctx context.Context) {
	for _, t := range l.sched.Tasks() {
		if t.Build == nil || t.State == app.Completed || !strings.HasPrefix(t.Build.Source, app.DeploySource) {
			continue
		}
		if _, err := l.sched.CancelTask(ctx, t.Name); err != nil && !errors.Is(err, app.ErrConflict) && ctx.Err() == nil {
			l.log.Warn("can't cancel the build of an interrupted deploy", "task", t.Name, "err", err)
		}
	}
}
