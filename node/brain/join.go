package brain

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/node/cell"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
)

const (
	// joinTimeout is how long a joining brain tries to reach the cluster and waits for an answer.
	joinTimeout = time.Minute
	// rejoinTimeout is the same for a brain that has joined before. The others may be waiting for that brain's vote.
	rejoinTimeout = 5 * time.Second
	// voteTimeout is how long a healthy new brain waits for a vote before reporting readiness.
	voteTimeout = 5 * time.Second
)

func brainDir(c config.Common) string { return filepath.Join(c.DataDir, "brain") }

// CheckJoin returns an error if the brain can't join as cfg says. The check changes nothing and contacts no other
// machine. needed is false if there is nothing to join, or the brain has joined with this token.
func CheckJoin(cfg config.BrainConfig) (needed bool, err error) {
	if cfg.Join == "" {
		return false, nil
	}

	dir := brainDir(cfg.Common)
	local, err := quorum.Inspect(dir)
	if err != nil {
		return false, err
	}
	if cfg.Token == "" {
		if local.ID != "" || local.Token != "" {
			return false, nil
		}
		return false, app.Invalid("a brain needs a token to join: create one with `ltc brain token`, and set --token-file FILE")
	}

	token, err := auth.ParseToken(string(cfg.Token))
	switch {
	case err != nil:
		return false, err
	case local.Token == token.ID():
		return false, nil
	case !auth.IsBrainToken(string(cfg.Token)):
		return false, app.Invalid("this token is not for a brain: create one with `ltc brain token`")
	case local.Single || (local.ID != "" && !local.Removed && !isOfCluster(cfg.Common, token)):
		return false, app.Invalid("this machine is already the brain of a cluster, and two clusters can't be merged: "+
			"to give up its apps and settings, stop Lattice, run `mv %s %s.old` and join again", dir, dir)
	}

	return true, nil
}

// isOfCluster reports whether the node belongs to the cluster of a token.
func isOfCluster(c config.Common, token auth.Token) bool {
	credentials, err := auth.OpenCredentials(cell.CredentialsPath(c))
	return err == nil && credentials.Get().CAHash == hex.EncodeToString(token.CA[:])
}

// join makes this machine a brain of the cluster in cfg.Join, unless already joined. The brain then starts like any
// other member. The data directory must be locked.
func join(ctx context.Context, cfg config.BrainConfig, localCell, version string, log *slog.Logger) (joined bool, err error) {
	if needed, err := CheckJoin(cfg); err != nil || !needed {
		return false, err
	}

	local, err1 := quorum.Inspect(brainDir(cfg.Common))
	token, err2 := auth.ParseToken(string(cfg.Token))
	name, err3 := nodeName(cfg.DataDir, localCell, log)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return false, err
	}
	if err := quorum.CheckPort(cfg.Peer); err != nil {
		return false, err
	}

	_, port, _ := net.SplitHostPort(cfg.API) // validated by config
	r := api.BrainJoinRequest{JoinRequest: api.JoinRequest{Version: version}}
	r.API = net.JoinHostPort(cfg.Advertise, port)
	r.Peer = quorum.PeerAddress(r.API, cfg.Peer)

	timeout := joinTimeout
	if !local.Removed && local.ID != "" {
		r.ID = local.ID
		timeout = rejoinTimeout
	}

	var reply api.BrainJoinResponse
	var key auth.Secret
	for _, r.Cell = range namesToTry(name, localCell == "") {
		var csr []byte
		if csr, key, err = auth.NewRequest(r.Cell); err == nil {
			r.CSR = string(csr)
			reply, err = askToJoin(ctx, cfg, token, r, timeout, log)
		}
		if !errors.Is(err, app.ErrExists) {
			break
		}
	}

	switch {
	case err != nil && r.ID != "":
		log.Warn("can't use the join token, continuing as this machine's existing brain", "err", err)
		return false, nil
	case errors.Is(err, app.ErrExists): // for which the command line would give advice about apps
		return false, app.Invalid("join the cluster: %v", err)
	case err != nil:
		return false, fmt.Errorf("join the cluster: %w", err)
	case reply.ID == r.ID:
		return false, nil
	case r.Cell != name:
		names := config.ReadNames(cfg.DataDir)
		names.Brain = r.Cell
		if err := names.Save(cfg.DataDir); err != nil {
			return false, err
		}
	}

	return true, saveJoin(cfg.Common, token, reply, auth.CredentialsFile{
		URL:         "https://" + cfg.Join,
		CAHash:      hex.EncodeToString(token.CA[:]),
		Cell:        r.Cell,
		Certificate: reply.Certificate,
		Key:         string(key),
		Membership:  reply.Membership,
	}, log)
}

// namesToTry returns the names under which a brain may join. A brain without a cell is named after the host, and no
// option changes that, so a number is added if another brain has that name.
func namesToTry(name string, numbered bool) []string {
	names := []string{name}
	for i := 2; numbered && i < 10; i++ {
		names = append(names, fmt.Sprintf("%s-%d", name, i))
	}
	return names
}

// waitUntilJoined waits until the leader finds a brain that has just joined healthy, and then a little longer for the
// brain's cell and vote, so that `ltc brains` shows the result unless there are many images to copy.
func (b *brain) waitUntilJoined(ctx context.Context) error {
	var problem error
	for deadline := time.Now().Add(joinTimeout); time.Now().Before(deadline); {
		var settled bool
		began := time.Now()
		settled, problem = b.checkJoined(ctx)

		// Each check costs both brains a TLS handshake, so a slow machine asks less often.
		pause := min(max(100*time.Millisecond, 3*time.Since(began)), rejoinTimeout)
		if settled || !backoff.Sleep(ctx, pause) {
			return nil
		}
		if problem == nil && time.Until(deadline) > voteTimeout {
			deadline = time.Now().Add(voteTimeout)
		}
	}
	if problem == nil {
		return nil
	}

	return fmt.Errorf("this brain was admitted, but can't take part after %v (%v): "+
		"check that the brains reach each other at their API ports and at TCP port %d, and start it again",
		joinTimeout, problem, b.quorum.PeerPort())
}

// checkJoined asks the leader about this brain. settled means that its cell is alive, and no vote is about to be given.
func (b *brain) checkJoined(ctx context.Context) (settled bool, problem error) {
	access, err := Access(b.cfg)
	if err != nil {
		return false, err
	}
	if access.Token == "" {
		return false, errors.New("it has no copy of the state")
	}

	c, err := client.New(client.Config{
		URL:     "https://" + b.apiAddress(),
		Token:   access.Token,
		CA:      access.CA,
		Timeout: rejoinTimeout,
		Net:     b.cfg.Net,
	})
	if err != nil {
		return false, err
	}
	defer c.Close()

	all, err1 := c.Brains(ctx)
	cells, err2 := c.Cells(ctx)
	if err := cmp.Or(err1, err2); err != nil {
		return false, err
	}

	problem = errors.New("the leader doesn't list it")
	learners := 0
	for _, o := range all {
		if o.Role == app.BrainLearner {
			learners++
		}
		if o.Name == b.node && o.Healthy {
			problem = nil
		} else if o.Name == b.node {
			problem = errors.New(o.Problem)
		}
	}

	alive := slices.ContainsFunc(cells, func(c api.CellStatus) bool { return c.ID == b.localCell && c.State == app.CellAlive })
	return problem == nil && (alive || b.localCell == "") && learners == (len(all)+1)%2, problem
}

// askToJoin retries while the cluster can't be reached, but not while a clock is wrong: somebody has to be told.
func askToJoin(
	ctx context.Context, cfg config.BrainConfig, token auth.Token, r api.BrainJoinRequest, timeout time.Duration, log *slog.Logger,
) (api.BrainJoinResponse, error) {
	c, err := client.New(client.Config{
		URL:     "https://" + cfg.Join,
		Token:   string(token.Secret),
		CAHash:  hex.EncodeToString(token.CA[:]),
		Timeout: timeout,
		Net:     cfg.Net,
	})
	if err != nil {
		return api.BrainJoinResponse{}, err
	}
	defer c.Close()

	for deadline := time.Now().Add(timeout); ; {
		reply, err := c.JoinBrain(ctx, r)
		if !errors.Is(err, app.ErrUnavailable) || errors.Is(err, api.ErrClock) || time.Now().After(deadline) {
			return reply, err
		}

		log.Warn("can't join the cluster yet, retrying", "err", err)
		if !backoff.Sleep(ctx, time.Second) {
			return reply, ctx.Err()
		}
	}
}

// saveJoin writes the files that the brain needs to start. The join only counts once package quorum's files exist.
func saveJoin(c config.Common, token auth.Token, reply api.BrainJoinResponse, node auth.CredentialsFile, log *slog.Logger) error {
	dir := brainDir(c)
	if quorum.Several(dir) {
		if err := retire(dir, log); err != nil {
			return err
		}
	}
	if err := atomicfile.MkdirAll(filepath.Dir(cell.CredentialsPath(c)), 0o700); err != nil {
		return err
	}
	if err := atomicfile.WriteJSON(cell.CredentialsPath(c), node); err != nil {
		return err
	}

	var saved state.Copy
	if err := errors.Join(json.Unmarshal(reply.Copy, &saved), quorum.SaveJoin(dir, node.Cell, token.ID(), reply)); err != nil {
		return err
	}
	return saved.Save(dir)
}

// retire moves the files of a former brain out of the way.
func retire(dir string, log *slog.Logger) error {
	movedTo, err := quorum.Retire(dir)
	if movedTo != "" {
		log.Warn("this machine's former brain is kept in a directory that has the cluster's secrets: "+
			"delete it when you no longer need it", "dir", movedTo)
	}
	return err
}
