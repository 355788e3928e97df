package brain

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/host/systemd"
	"lattice/node/replica/quorum"
	"lattice/node/run"
	"lattice/store"
	"lattice/store/migrations"
)

// prepare locks and migrates the data directory, and joins the cluster in cfg.Join if there is one. The error is quorum.ErrRemoved
// if this machine is no longer a brain.
func prepare(
	ctx context.Context, cfg config.BrainConfig, localCell, version string, log *slog.Logger,
) (release func(), joined bool, err error) {
	if err := run.CheckDataDir(cfg.DataDir); err != nil {
		return nil, false, err
	}

	if release, err = run.LockDir(cfg.DataDir); err != nil {
		return nil, false, err
	}
	if joined, err = prepareLocked(ctx, cfg, localCell, version, log); err != nil {
		release()
	}
	return release, joined, err
}

func prepareLocked(ctx context.Context, cfg config.BrainConfig, localCell, version string, log *slog.Logger) (joined bool, err error) {
	if err := cell.MigrateDirectory(cfg.Common); err != nil {
		return false, err
	}
	if joined, err = join(ctx, cfg, localCell, version, log); err != nil {
		return false, err
	}
	if err := checkIsBrain(cfg.Common); err != nil {
		return false, err
	}

	// This comes last, because joining and leaving move the brain's files away, together with their marker.
	return joined, migrations.BrainDirectory.Migrate(brainDir(cfg.Common))
}

// checkIsBrain returns an error if the brain was removed, or would begin a new cluster on a machine that other brains
// count on. A service would do that as soon as its directory is gone.
func checkIsBrain(c config.Common) error {
	local, err := quorum.Inspect(brainDir(c))
	if local.Removed {
		return errRemovedBefore
	}
	if err != nil || local.Single || local.ID != "" {
		return err
	}

	path := cell.CredentialsPath(c)
	if credentials, err := auth.OpenCredentials(path); err == nil && len(credentials.Get().Brains) > 1 {
		return app.Invalid("this machine belongs to a cluster with several brains, but %s has no state: run `ltc brain remove %s` if it was "+
			"one of them, and add --join and a token from `ltc brain token`; to begin a new cluster instead, run `rm %s`",
			brainDir(c), credentials.Get().Cell, path)
	}
	return nil
}

var errRemovedBefore = fmt.Errorf("%w earlier", quorum.ErrRemoved)

// RemovedNote is for somebody who starts Lattice on a former brain that has a cell.
const RemovedNote = "This machine was removed from the brains of its cluster, and continues as a cell with a router.\n" +
	"If ltc gets no answer here, log in to one of the brains with 'ltc login HOST'."

// IsRemoved reports whether the machine is a former brain that was removed from the cluster.
func IsRemoved(c config.Common) bool {
	local, err := quorum.Inspect(brainDir(c))
	return err == nil && local.Removed
}

// becomeCell lets the node of a brain that was removed turn to the other brains, and moves the brain's files away.
func becomeCell(c config.Common, log *slog.Logger) error {
	release, err := run.LockDir(c.DataDir)
	if err != nil {
		return err
	}
	defer release()

	dir := brainDir(c)
	local, err1 := quorum.Inspect(dir)
	credentials, err2 := auth.OpenCredentials(cell.CredentialsPath(c))
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	if _, err := os.Stat(filepath.Join(dir, store.KeyFile)); err == nil && len(local.Brains) > 0 { // later, the cell knows better
		if err := credentials.Update(func(j *auth.CredentialsFile) { turnTo(j, local.Brains) }); err != nil {
			return err
		}
	}
	return retire(dir, log)
}

// turnTo makes j begin at the first of brains, which reported the removal. That brain may have been removed too while
// this one was stopping, so j keeps the addresses that it has learned meanwhile, until a leader lists the real ones.
func turnTo(j *auth.CredentialsFile, brains []api.BrainEntry) {
	urls := append(slices.Clone(j.Brains), j.URL)
	for _, b := range brains {
		urls = append(urls, "https://"+b.API)
	}
	slices.Sort(urls)

	j.Brains = slices.Compact(urls)
	j.URL = "https://" + brains[0].API
	j.Brain = ""
}

// goOnAsCell runs the cell and the router of a brain that has ended with removed, which is a quorum.ErrRemoved.
func goOnAsCell(
	ctx context.Context, removed error, cfg config.UpConfig, host cell.OpenHost, fw cell.OpenFirewall,
	version string, log *slog.Logger, ready func(Ready),
) error {
	if err := becomeCell(cfg.Brain.Common, log); err != nil || ctx.Err() != nil {
		return err
	}
	if !errors.Is(removed, errRemovedBefore) && systemd.IsService() { // only a new process gets the ports that systemd holds
		restarting := fmt.Errorf("%w, and restarts as a cell", quorum.ErrRemoved)
		return errors.Join(restarting, systemd.Ready()) // or `systemctl start` would report a failure
	}

	if _, err := openBinding(&cfg.Brain, true, log); err != nil {
		return err
	}
	shareBinding(cfg.Brain, &cfg.Cell)

	log.Warn("this machine was removed from the brains of its cluster, and continues as a cell with a router")
	cfg.Cell.Router = &cfg.Brain.Router
	if cfg.Brain.Token == "" { // without a token to become a brain again, --join tells the cell where the brain is
		cfg.Cell.Join = cfg.Brain.Join
	}

	return cell.Run(ctx, cfg.Cell, host, fw, version, log, func(r cell.Ready) {
		roles := "cell " + r.ID + " and router"
		ready(Ready{Roles: roles, Note: RemovedNote, DataDir: r.DataDir, Firewall: r.Firewall, Service: r.Service})
	})
}

// endRemoved ends a removed brain that has no cell. Unless it was ready before, somebody is waiting to hear why it doesn't start.
func endRemoved(wasReady bool, c config.Common, log *slog.Logger) error {
	if err := becomeCell(c, log); err != nil {
		return err
	}
	const advice = "run `lattice uninstall` or `lattice down` here, or join again with --join and a token from `ltc brain token`"
	if !wasReady && !systemd.IsService() {
		return fmt.Errorf("%w: %s", quorum.ErrRemoved, advice)
	}
	log.Warn("this brain was removed from its cluster, and stops: " + advice)
	return systemd.Ready() // or systemd would start it again and again
}
