package brain

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/auth"
	"lattice/auth/access"
	"lattice/internal/backoff"
	"lattice/internal/notify"
	"lattice/node/config"
	"lattice/node/replica/peer"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
)

const (
	// copyPath is where a brain tells the leader its options, and gets a state.Copy.
	copyPath = "/state/copy"
	// copyWait is how long the leader waits for a change of the copy before answering that nothing has changed.
	copyWait = 30 * time.Second
	// copyInterval is the least time between two writes of a brain's copy.
	copyInterval = 200 * time.Millisecond
)

// A sharedState is the part of the store that every brain knows, leading or not.
type sharedState struct {
	own        config.BrainConfig // as given to this process, without the cluster's settings
	settingsMu sync.Mutex         // held while the settings in the store are updated

	mu      sync.Mutex // guards what follows; held while the copy is saved
	copy    state.Copy // nil: none yet
	changed notify.Broadcast
}

// A copyRequest is the body of a request to copyPath.
type copyRequest struct {
	Options map[string]string `json:"options"` // config.BrainConfig.ClusterOptions
	Have    string            `json:"have"`    // state.Copy.Digest
}

// inheritSettings applies the cluster's settings, as this brain last knew them, to b.cfg.
func (b *brain) inheritSettings() {
	own := b.cfg
	several := quorum.Several(b.dir)
	b.shared.own = own
	b.shared.copy, _ = state.ReadCopy(b.dir)     // the leader replaces a missing or damaged copy
	last, _ := state.ReadSettings(b.shared.copy) // a copy can always be read
	settings := last.Merge(b.node, own.ClusterOptions(), func(string) bool { return several })
	b.cfg, _ = own.WithClusterOptions(settings.Cluster) // the leader reports invalid options

	for key, value := range own.ClusterOptions() {
		if inForce, ok := settings.Cluster[key]; !ok || inForce != value {
			b.log.Warn("this option is ignored, because the cluster has another setting: remove it, or change it to change the cluster's",
				"option", "--"+key+"="+value, "cluster", inForce)
		}
	}

	if file := b.cfg.Router.ACMERoots; file != own.Router.ACMERoots && file != "" {
		if _, err := os.Stat(file); err != nil { // a change on another machine must not keep this brain down
			b.log.Error("can't get certificates by ACME: copy the cluster's --acme-ca to this machine and restart it", "err", err)
			b.cfg.Router.ACMERoots = ""
		}
	}
}

// updateSettings records the options with which a brain has started, and returns the cluster's settings.
func (l *leader) updateSettings(brain string, options map[string]string) (state.Settings, error) {
	l.shared.settingsMu.Lock()
	defer l.shared.settingsMu.Unlock()
	all, _ := l.quorum.Brains()
	return state.UpdateSettings(l.store, brain, options, func(name string) bool {
		return slices.ContainsFunc(all, func(b app.Brain) bool { return b.Name == name })
	})
}

// setOptions stores options of the cluster that the caller puts into effect without a new term. l.cfg keeps the old values.
func (l *leader) setOptions(options map[string]string) error {
	defer l.updateCopy()
	l.shared.settingsMu.Lock()
	defer l.shared.settingsMu.Unlock()

	settings, err := state.SetOptions(l.store, options)
	if err == nil {
		l.settings = settings
	}
	return err
}

// openState loads the settings, and who may do what: the CAs, tokens, cells, users, logins and SSH keys.
func (l *leader) openState() error {
	l.hasLostStore = state.IsReplacement(l.store, l.dir)
	err := state.Prepare(l.store, l.dir)
	if err != nil {
		return err
	}
	if l.settings, err = l.updateSettings(l.node, l.shared.own.ClusterOptions()); errors.Is(err, app.ErrDiskFull) {
		l.log.Warn("can't save the cluster's settings, will retry at the next start", "err", err)
	} else if err != nil {
		return err
	}

	l.cfg, err = l.shared.own.WithClusterOptions(l.settings.Cluster)
	l.leaveOut(err)
	if l.ca, err = auth.OpenCA(l.store); err != nil {
		return err
	}
	if l.appsCA, err = auth.OpenAppsCA(l.store, l.cfg.Domain); err != nil {
		return err
	}
	if !l.appsCA.FitsDomain() {
		l.log.Error("can't save a CA for the new domain, so its certificates are invalid: free up disk space, and restart the brain")
	}
	if l.secrets, err = auth.OpenSecrets(l.store); err != nil {
		return err
	}

	users, err := auth.OpenUsers(l.store)
	if err != nil {
		return err
	}
	if l.logins, err = server.OpenLogins(l.store); err != nil {
		return err
	}

	l.directory = access.New(l.secrets, users, l.ca)
	l.leaveOut(errors.Join(l.secrets.Damaged(), users.Damaged()))
	if err := l.openSSHKeys(); err != nil {
		return err
	}

	l.updateCopy() // before the brain is ready, because `lattice cell token` reads it
	return nil
}

// stateCopy returns this brain's copy, or nil if there is no copy yet, and a channel that is closed when the copy
// changes.
func (b *brain) stateCopy() (state.Copy, <-chan struct{}) {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	return b.shared.copy, b.shared.changed.Changed()
}

// saveCopy replaces this brain's copy with the result of read. The new copy is used even if saving fails.
func (b *brain) saveCopy(read func() (state.Copy, error)) error {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	c, err := read()
	if err != nil {
		return err
	}
	b.shared.copy = c
	b.shared.changed.Notify()
	return c.Save(b.dir)
}

// updateCopy brings the leader's copy up to date, and reports whether that worked. A full disk must not keep it down.
func (l *leader) updateCopy() bool {
	err := l.saveCopy(func() (state.Copy, error) { return state.NewCopy(l.store) })
	if err != nil && l.store.Term().Err() == nil {
		l.log.Warn("can't save this brain's copy of the CAs and tokens, retrying", "err", err)
	}
	return err == nil
}

// keepCopy calls updateCopy after each change, until ctx is done.
func (l *leader) keepCopy(ctx context.Context) error {
	retry := backoff.Backoff{First: copyInterval, Longest: time.Minute}
	for {
		changed := l.secrets.Changed()
		if l.updateCopy() {
			retry.Reset()
			select {
			case <-ctx.Done():
			case <-changed:
			}
		}

		if !retry.Sleep(ctx) {
			if l.store.Term().Err() == nil {
				l.updateCopy()
			}
			return nil
		}
	}
}

// serveCopy serves copyPath. If a brain's options change the cluster's settings, a new term begins with the new
// settings.
func (b *brain) serveCopy(w http.ResponseWriter, r *http.Request) {
	var in copyRequest
	l := b.leader.Load()
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20)).Decode(&in)
	if l == nil {
		err = app.ErrNoLeader
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if err := l.applyOptions(peer.Caller(r), in.Options); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}

	ctx, cancel := context.WithTimeout(l.store.Term(), copyWait)
	defer cancel()

	for {
		c, changed := b.stateCopy()
		if c.Digest() != in.Have {
			_ = json.NewEncoder(w).Encode(c) // the other brain asks again
			return
		}

		select {
		case <-changed:
		case <-r.Context().Done():
			return
		case <-ctx.Done():
			w.WriteHeader(http.StatusNoContent)
			return
		}
	}
}

func (l *leader) applyOptions(brain string, options map[string]string) error {
	settings, err := l.updateSettings(brain, options)
	if err != nil {
		return err
	}

	l.shared.settingsMu.Lock()
	stored, err := state.ReadSettings(l.store) // setOptions may have run since
	changed := !maps.Equal(stored.Cluster, l.settings.Cluster)
	l.shared.settingsMu.Unlock()
	if err != nil {
		return err
	}
	if changed {
		l.store.End(fmt.Errorf("the brain %s has changed the cluster's settings", brain))
		return app.ErrNoLeader
	}

	c, _ := l.stateCopy()
	if copied, _ := state.ReadSettings(c); !reflect.DeepEqual(copied, settings) {
		l.updateCopy()
	}
	return nil
}

// followCopy keeps this brain's copy up to date while another brain leads, until ctx is done.
func (b *brain) followCopy(ctx context.Context) error {
	retry := backoff.Backoff{First: copyInterval, Longest: 5 * time.Second}
	for ctx.Err() == nil {
		all, changed := b.quorum.Brains()
		view, cancel := context.WithCancel(ctx)
		go func() {
			defer cancel()
			select {
			case <-view.Done():
			case <-changed:
			}
		}()

		retry.Reset()
		for leader := app.LeaderOf(all); leader.Name != "" && leader.Name != b.node; {
			if err := b.fetchCopy(view, leader); err == nil {
				retry.Reset()
			} else if view.Err() == nil {
				b.log.Debug("can't update this brain's copy of the CAs and tokens, retrying", "err", err)
			}
			if !retry.Sleep(view) {
				break
			}
		}
		<-view.Done()
	}

	return nil
}

// fetchCopy waits until the leader's copy differs from this brain's, or for copyWait, and saves it.
func (b *brain) fetchCopy(ctx context.Context, leader app.Brain) error {
	ctx, cancel := context.WithTimeout(ctx, copyWait+10*time.Second)
	defer cancel()

	saved, _ := state.ReadCopy(b.dir) // so that a copy that couldn't be saved is fetched again
	in := copyRequest{Options: b.shared.own.ClusterOptions(), Have: saved.Digest()}
	body, _ := json.Marshal(in) // strings can always be encoded
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, peer.URL(leader, copyPath), bytes.NewReader(body))
	if err != nil {
		return err
	}

	resp, err := b.peers.Client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusOK:
	default:
		return fmt.Errorf("the brain %s answers %s", leader.Name, resp.Status)
	}

	var c state.Copy
	if err := json.NewDecoder(resp.Body).Decode(&c); err != nil {
		return err
	}
	if err = b.saveCopy(func() (state.Copy, error) { return c, ctx.Err() }); err != nil && ctx.Err() == nil {
		b.log.Warn("can't save this brain's copy of the CAs and tokens, retrying", "err", err)
	}
	return err
}
