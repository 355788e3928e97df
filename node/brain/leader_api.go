package brain

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/downloads"
	"lattice/api/server"
	"lattice/auth/access"
	"lattice/cloudfoundry"
	"lattice/internal/tlsbuffer"
	"lattice/node/run"
	"lattice/web"
)

// serveAPI serves the API, the registry and the dashboard.
func (l *leader) serveAPI(ctx context.Context) error {
	streams, endStreams := context.WithCancel(context.Background())
	defer endStreams()

	log := l.log.With("part", "api")
	handler := server.New(l.deploys.Track(server.Config{
		Snapshots:        l.snapshots,
		Alerts:           l.alerts,
		Repositories:     l.repositories,
		Catalogs:         l.catalogs,
		WriteMetrics:     l.writeMetricsFor,
		Apps:             appsAPI{l.sched, l},
		Cells:            cellsAPI{l.sched, l},
		Tasks:            tasksAPI{l.sched, l},
		Volumes:          l.sched.Volumes(),
		VolumeTransfers:  l.volumes,
		Projects:         projectsAPI{l.sched, l.images.Registry},
		ProjectSummaries: l.projectSummaries,
		ForkURLs:         l.forkURLs,
		Secrets:          secretsAPI{l.sched, l.store.SecretsKey(), l},
		Images:           l.images,
		Tags:             l.images,
		Databases:        l.databases,
		Builds:           buildsAPI{l},
		Registry:         l.images.Registry,
		Logs:             logsAPI{l.logs, l.sched},
		LogDrains:        l.drains,
		Enrollment:       trustAPI{l},
		Auth:             l.directory,
		Store:            l.store,
		CLIDownloads:     downloads.New(filepath.Join(l.cfg.DataDir, "clients")),
		Info: api.Info{
			Version:         l.version,
			Domain:          l.cfg.Domain,
			RouterURL:       l.ingress.HTTPURL(l.cfg.Domain),
			HTTPSURL:        l.ingress.HTTPSURL(l.cfg.Domain),
			AppsCA:          string(l.appsCA.PEM()),
			Cluster:         l.store.ID(),
			SSH:             l.sshInfo(),
			ReservedPorts:   l.reservedPorts(),
			RouterPorts:     l.routerPorts(),
			APIURL:          l.publicAPIURL(),
			RouterAddresses: l.routerAddresses(),
		},
		ExecSessions:    execAPI{l.broker, l},
		SSHKeys:         access.SSHKeys{Keys: l.ssh.keys},
		Explainer:       explainerAPI{l},
		Events:          l.journal,
		Routes:          routesAPI{l},
		CellRouters:     routersAPI{l},
		Doctor:          doctorAPI{l},
		Log:             log,
		Done:            streams,
		Brains:          brainsAPI{l},
		Users:           usersAPI{l.directory, l},
		Logins:          l.logins,
		MetricsHistory:  l.history,
		Web:             web.Handler(),
		Deploys:         l.deploys,
		VolumeFailovers: l.volumes,
		Backups:         l.backups,
		Uploads:         l.pushes,
		Settings:        settingsAPI{l},
		Forks:           l.forks,
		ForkIndex:       l.directory.Forks,
		Previews:        l.previews,
		Drills:          l.drills,
		Restores:        l.restorer(),
		OnWrongPassword: l.noteWrongPassword,
		Operations:      l.operations,
	}))
	defer l.serveDeploys(ctx, handler)()

	if l.cfg.CloudFoundry || l.cfg.Receptor {
		cf, err := cloudfoundry.New(cloudfoundry.Config{
			API:        handler,
			SSH:        l.sshInfo(),
			Records:    l.store,
			Key:        l.store.SecretsKey(),
			Cluster:    l.store.ID(),
			Log:        log,
			Dir:        filepath.Join(l.cfg.DataDir, "brain", "cloudfoundry"),
			MaxUpload:  int64(l.cfg.MaxBuildSourceMB) << 20,
			Sources:    l.images.Registry,
			Account:    l.directory.Account,
			Emit:       l.journal.Emit,
			Domain:     l.cfg.Domain,
			Builder:    l.cfg.CFBuilder,
			RunImage:   l.cfg.CFRunImage,
			Disk:       l.disk,
			Operations: l.operations,
		})
		if err != nil {
			return err
		}

		if err := cf.GiveDomains(l.changeProject); err != nil {
			log.Warn("can't give projects the domains of their spaces, will retry at the next start", "err", err)
		}
		if err := cf.ImportSources(ctx); err != nil {
			log.Warn("can't move the source code of apps into the registry, will retry at the next start", "err", err)
		}

		l.cloudFoundry.Store(cf)
		var finishing sync.WaitGroup
		finishing.Go(func() { cf.FinishProcesses(streams) })
		defer func() { endStreams(); finishing.Wait() }()

		if l.cfg.CloudFoundry {
			handler = cf
		}
	}

	handler = l.applyAllowList(l.admitCells(handler))
	ln, _ := l.peers.Lead()
	conns := server.NewConnLimiter(l.secrets.CellCount)
	srv := &http.Server{
		Handler:           conns.Handler(server.Confirmed(l.term, l.store.Confirm, l.peers.Refuse, l.peers.Handler(handler))),
		TLSConfig:         l.apiTLSConfig(),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    32 << 10,
		HTTP2:             &http.HTTP2Config{MaxReadFrameSize: 64 << 10}, // frames are buffered before any login
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}

	srv.RegisterOnShutdown(endStreams)
	// After a lost term, open requests can only fail, and the next term shouldn't have to wait for them.
	defer context.AfterFunc(l.store.Term(), func() { time.AfterFunc(lostTermGrace, func() { srv.Close() }) })()

	drain := run.DrainTimeout
	if !l.quorum.Single() {
		drain = handOverDrain
	}

	err := run.HTTP(tls.NewListener(tlsbuffer.NewListener(conns.Listener(ln), srv), srv.TLSConfig), srv, drain)(ctx)
	if l.store.Term().Err() != nil {
		return nil
	}
	return err
}
