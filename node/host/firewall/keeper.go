package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells/network"
	"lattice/internal/atomicfile"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

// InstalledTable is the nftables table of 'lattice install --firewall'. That table has separate rules for the cluster.
const InstalledTable = "lattice_firewall"

const (
	pollInterval  = time.Second            // for changes of the needs and of iptables-legacy
	checkInterval = time.Minute            // for changes that nothing announces
	settleTime    = 100 * time.Millisecond // firewalls load their rules in several steps
	settleLimit   = 2 * time.Second        // for rules that never stop changing
	syncTimeout   = 3 * time.Second        // less than a cell waits for the brain's response
)

// Files in Config.Dir.
const (
	needsFile  = "firewall-needs.json"
	resultFile = "firewall.json"
)

// Config configures a Keeper.
type Config struct {
	Name string // the installation's name, as in network.Config
	Dir  string // holds runtime state; created if missing
	Log  *slog.Logger

	// Delegate is for a process that may not change firewalls. The Keeper then writes the needs to Dir, for a process
	// that has called Keeper.ServeDelegate.
	Delegate bool

	// Restore loads InstalledTable if the table is missing. Restore is called whenever rules may have changed, and may
	// be nil.
	Restore func(context.Context) error
}

// A Keeper keeps the exceptions that Lattice needs in the firewalls of this machine. The exceptions stay when the
// process ends, as the containers do. All methods may be called concurrently. A nil Keeper does nothing.
type Keeper struct {
	cfg     Config
	host    host
	due     notify.Signal    // a round is needed
	rounded notify.Broadcast // one has ended

	mu       sync.Mutex // guards what follows
	sources  []func() (Needs, error)
	onChange func(app.Firewall)
	last     result
	began    time.Time // of the round that gave last
}

// A result is the outcome of a round.
type result struct {
	Needs  Needs
	Status app.Firewall
	Found  bool // there are other filter tables, so the needs matter
	Failed bool // the round must be repeated
}

// New returns a Keeper, which does nothing until Run is called.
func New(cfg Config) *Keeper {
	return &Keeper{cfg: cfg, host: host{name: cfg.Name, log: cfg.Log}, due: notify.NewSignal()}
}

// Add registers a source of needs, which is called about once a second. Add all sources before calling Run, which
// removes the rules that no source needs.
func (k *Keeper) Add(needs func() Needs) {
	k.add(func() (Needs, error) { return needs(), nil })
}

// ServeDelegate adds the needs of a Keeper with Config.Delegate. Firewalls are left unchanged until that Keeper has
// written any needs.
func (k *Keeper) ServeDelegate() {
	k.add(func() (n Needs, err error) {
		path := filepath.Join(k.cfg.Dir, needsFile)
		if _, err := os.Stat(path); err != nil {
			return n, err
		}
		if err := atomicfile.ReadJSON(path, &n); err != nil {
			return n, err
		}
		return n, n.validate()
	})
}

func (k *Keeper) add(source func() (Needs, error)) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sources = append(k.sources, source)
}

// OnChange sets a function that is called when the status has changed.
func (k *Keeper) OnChange(f func(app.Firewall)) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.onChange = f
}

// Status returns the state of the firewalls, or the zero value if no firewall drops packets by default.
func (k *Keeper) Status() app.Firewall {
	if k == nil {
		return app.Firewall{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last.Status
}

// Sync waits until the current needs are in effect, but no longer than three seconds.
func (k *Keeper) Sync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	k.Wait(ctx)
}

// Wait waits until the current needs are in effect or ctx is done, and returns the status.
func (k *Keeper) Wait(ctx context.Context) app.Firewall {
	if k == nil {
		return app.Firewall{}
	}

	asked := time.Now()
	k.due.Notify()
	for {
		ended := k.rounded.Changed()
		k.mu.Lock()
		done := k.began.After(asked)
		k.mu.Unlock()
		if done || ctx.Err() != nil {
			return k.Status()
		}

		select {
		case <-ctx.Done():
		case <-ended:
		}
	}
}

// Run follows the needs and the firewalls until ctx is done.
func (k *Keeper) Run(ctx context.Context) error {
	if k == nil {
		<-ctx.Done()
		return nil
	}

	changed := notify.NewSignal()
	var watcher sync.WaitGroup
	defer watcher.Wait()

	if !k.cfg.Delegate {
		watcher.Go(func() {
			network.WatchRules(ctx, k.cfg.Log, func(table string, _ uint32) {
				if !strings.HasPrefix(table, ownPrefix) {
					changed.Notify()
				}
			})
		})
	}

	tick := time.NewTimer(backoff.UntilTick(pollInterval))
	defer tick.Stop()

	throttle := backoff.Throttle{Longest: pollInterval / 2}
	for ctx.Err() == nil {
		began := time.Now()
		legacy, _ := readLegacyState() // after an error, the state differs from the next reading
		r := k.round(ctx)
		throttle.Sleep(ctx, began)

		for due := false; !due; {
			select {
			case <-ctx.Done():
				return nil
			case <-k.due:
				due = true
			case <-changed:
				waitUntilSettled(ctx, changed)
				due = true
			case <-tick.C:
				tick.Reset(backoff.UntilTick(pollInterval))
				now, _ := readLegacyState()
				due = now != legacy || k.isOutdated(r, time.Since(began))
			}
		}

		select {
		case <-changed: // the next round sees it
		default:
		}
	}

	return nil
}

// waitUntilSettled returns when no rule has changed for settleTime, or after settleLimit. A script that reloads a firewall
// fails if Lattice's rules return between 'iptables -F' and 'iptables -X'.
func waitUntilSettled(ctx context.Context, changed notify.Signal) {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()

	for backoff.Sleep(ctx, settleTime) {
		select {
		case <-changed:
		default:
			return
		}
	}
}

// isOutdated reports whether another round is needed, given the result and age of the last round.
func (k *Keeper) isOutdated(r result, age time.Duration) bool {
	if k.cfg.Delegate || age > checkInterval || (r.Failed && (r.Status.Problem == "" || age > 10*pollInterval)) {
		return true
	}
	if !r.Found {
		return false
	}
	n, err := k.needs()
	return err == nil && !reflect.DeepEqual(n, r.Needs)
}

func (k *Keeper) needs() (Needs, error) {
	k.mu.Lock()
	sources := k.sources
	k.mu.Unlock()

	var all []Needs
	for _, source := range sources {
		n, err := source()
		if err != nil {
			return Needs{}, err
		}
		all = append(all, n)
	}
	return merge(all...), nil
}

// round puts the needs into effect once. A failure only becomes a problem if the next round fails as well, because
// rules may change between reading and writing them.
func (k *Keeper) round(ctx context.Context) result {
	began := time.Now()
	k.mu.Lock()
	before := k.last
	onChange := k.onChange
	k.mu.Unlock()

	r, err := k.apply(ctx)
	r.Failed = err != nil
	if r.Failed && before.Failed && ctx.Err() == nil {
		r.Status.Problem = strings.ReplaceAll(err.Error(), "\n", "; ")
		if r.Status.Problem != before.Status.Problem {
			k.cfg.Log.Error("can't let Lattice's traffic through another firewall, retrying", "err", err)
		}
	}
	if !k.cfg.Delegate && !reflect.DeepEqual(r, before) {
		if err := k.write(resultFile, r); err != nil {
			k.cfg.Log.Warn("can't save the state of the firewalls", "err", err)
		}
	}

	k.mu.Lock()
	k.last = r
	k.began = began
	k.mu.Unlock()

	k.rounded.Notify()
	if onChange != nil && !reflect.DeepEqual(r.Status, before.Status) {
		onChange(r.Status)
	}
	return r
}

func (k *Keeper) apply(ctx context.Context) (r result, err error) {
	if k.cfg.Restore != nil {
		if err := k.cfg.Restore(ctx); err != nil && ctx.Err() == nil {
			k.cfg.Log.Error("can't restore the rules of --firewall, retrying within a minute", "err", err)
		}
	}

	r.Needs, err = k.needs()
	switch {
	case errors.Is(err, os.ErrNotExist):
		return result{Found: true}, nil
	case err != nil:
		return r, fmt.Errorf("read what the brain needs: %w", err)
	case k.cfg.Delegate:
		return k.delegate(ctx, r.Needs)
	}

	r.Status, r.Found, err = k.host.allow(ctx, r.Needs)
	return r, err
}

// delegate leaves the needs to another process, and returns its result.
func (k *Keeper) delegate(ctx context.Context, n Needs) (r result, err error) {
	var written Needs
	if atomicfile.ReadJSON(filepath.Join(k.cfg.Dir, needsFile), &written) != nil || !reflect.DeepEqual(merge(written), n) {
		if err := k.write(needsFile, n); err != nil {
			return r, err
		}
	}

	for end := time.Now().Add(commandTimeout); ; {
		r = readResult(k.cfg.Dir)
		if reflect.DeepEqual(merge(r.Needs), n) || (!r.Found && len(r.Needs.Cluster) > 0) {
			return r, nil
		}
		if time.Now().After(end) || !backoff.Sleep(ctx, settleTime) {
			return r, errors.New("the service that changes firewalls for the brain doesn't respond: run 'lattice install brain' again")
		}
	}
}

func (k *Keeper) write(file string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(k.cfg.Dir, 0o711); err != nil { // containers' users must traverse it
		return err
	}
	return atomicfile.WriteFileNoSync(filepath.Join(k.cfg.Dir, file), text)
}

func readResult(dir string) (r result) {
	if atomicfile.ReadJSON(filepath.Join(dir, resultFile), &r) != nil {
		return result{} // the next round writes it again
	}
	return r
}

// ReadStatus returns the last status of the Keeper with that Config.Dir, or the zero value if no status was saved.
func ReadStatus(dir string) app.Firewall { return readResult(dir).Status }

// Remove removes the exceptions of the installation with that name from all firewalls, also from a ufw that is disabled.
func Remove(ctx context.Context, name string, log *slog.Logger) error {
	h := host{name: name, log: log}
	_, _, err := h.allow(ctx, Needs{})
	if errors.Is(err, exec.ErrNotFound) { // so none were added
		err = nil
	}
	if ufwHasRules(name) {
		err = errors.Join(err, h.setUFW(ctx, nil))
	}
	if err != nil {
		return fmt.Errorf("remove Lattice's rules from the firewalls: %w", err)
	}
	return nil
}
