package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/atomicfile"
)

// A brain that was restored from a backup assigns the versions and volumes of that time. Only the cell can tell that the data has
// gone on since, so it remembers the last writers of each volume and path, even after their instances are gone.

// maxLastWriters is how many instances are remembered for data that they share.
const maxLastWriters = 64

// A lastWriter is the version of an instance that was last started on some data.
type lastWriter struct {
	App       string    `json:"app"`
	Index     int       `json:"index"`
	Image     string    `json:"image"` // pinned
	Set       string    `json:"set,omitempty"`
	Peers     []string  `json:"peers,omitempty"` // app.App.DataPeers; empty if any app may share the data
	Subpath   string    `json:"subpath,omitempty"`
	Store     string    `json:"store"`
	ChangedAt time.Time `json:"changed_at,omitzero"` // as in wire.Assignment
	Epoch     uint64    `json:"epoch,omitempty"`
	Converted string    `json:"converted,omitempty"` // the volume's name, if it was made from a directory
}

// writerOf describes an instance as the writer of a claim's data.
func writerOf(s *lifecycle.State, c claim) lastWriter {
	as := s.Assignment
	w := lastWriter{
		App:       as.App.Name,
		Index:     as.Index,
		Image:     as.App.PinnedImage(),
		Set:       as.App.ApplySet,
		Subpath:   c.data.Mount.Subpath,
		Store:     s.Store,
		ChangedAt: as.ChangedAt,
	}
	if !as.App.AllowOverlap {
		w.Peers = as.App.DataPeers
	}
	if app.IsConversionName(c.data.Mount.ComposeName) {
		w.Converted = c.data.Volume.String()
	}
	for _, v := range as.Volumes {
		if v.ID == c.volume {
			w.Epoch = v.Epoch
		}
	}
	return w
}

// isSameRole reports whether two writers are the same instance, or one service before and after a rename.
func (w lastWriter) isSameRole(o lastWriter) bool {
	if w.App == o.App {
		return w.Index == o.Index
	}
	areSiblings := w.Set != "" && w.Set == o.Set && app.ProjectOf(w.App) == app.ProjectOf(o.App)
	mayShare := len(w.Peers) == 0 || len(o.Peers) == 0 || slices.Contains(w.Peers, o.App) || slices.Contains(o.Peers, w.App)
	return areSiblings && !mayShare && w.Subpath == o.Subpath
}

// isAheadOf reports whether w is a later version that the brain of next doesn't know. A change of the app after the
// restore is the user's decision, and so is a rollback of the data, which begins an epoch.
func (w lastWriter) isAheadOf(next lastWriter) bool {
	differs := w.Image != next.Image || w.App != next.App
	return w.isUnknownTo(next) && differs && w.isSameRole(next) && next.Epoch <= w.Epoch
}

// isUnknownTo reports whether w was assigned by another brain than next, after the last change that this one knows.
func (w lastWriter) isUnknownTo(next lastWriter) bool {
	return w.Store != next.Store && !next.ChangedAt.IsZero() && w.ChangedAt.After(next.ChangedAt)
}

// mountPoint is the name under which a conversion is remembered, because it's all that a directory and its volume have in common.
func (c claim) mountPoint() string { return "mount " + c.user.Name + ":" + c.data.Mount.Path }

// writtenClaims returns the claims whose writers are remembered. Tasks and one-offs are no versions of an app.
func writtenClaims(as *wire.Assignment) []claim {
	if as.Task != nil || as.App.Origin.OneOff {
		return nil
	}
	return slices.DeleteFunc(claimsOf(*as), func(c claim) bool { return !c.data.Writable() })
}

// writersFile returns the file with the last writers of a claim.volume.
func (a *Agent) writersFile(volume string) string {
	return filepath.Join(a.cfg.Dir, "writers", fmt.Sprintf("%x", sha256.Sum256([]byte(volume))))
}

// lastWriters returns the writers of a claim.volume, the latest first.
func (a *Agent) lastWriters(volume string) (all []lastWriter) {
	if err := atomicfile.ReadJSON(a.writersFile(volume), &all); err != nil {
		a.cfg.Log.Warn("can't read which version has last used some data", "data", volume, "err", err)
		return nil
	}
	return all
}

// recordWriter saves that an instance is about to start on its data. A failure doesn't keep the app down.
func (a *Agent) recordWriter(s *lifecycle.State) {
	for _, c := range writtenClaims(s.Assignment) {
		w := writerOf(s, c)
		if err := errors.Join(a.addWriter(c.volume, w), a.recordConversion(c, w)); err != nil {
			a.cfg.Log.Warn("can't save which version uses some data", "app", c.user.Name, "data", c.data.String(), "err", err)
		}
	}
}

// recordConversion saves whether a mount has a volume in place of its directory.
func (a *Agent) recordConversion(c claim, w lastWriter) error {
	if w.Converted == "" {
		return a.forgetWriters(c.mountPoint())
	}
	return a.addWriter(c.mountPoint(), w)
}

func (a *Agent) addWriter(volume string, w lastWriter) error {
	a.writersMu.Lock()
	defer a.writersMu.Unlock()

	all := a.lastWriters(volume)
	if slices.ContainsFunc(all, func(o lastWriter) bool { return reflect.DeepEqual(o, w) }) {
		return nil
	}

	file := a.writersFile(volume)
	if err := atomicfile.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	all = slices.Insert(slices.DeleteFunc(all, w.isSameRole), 0, w)
	return atomicfile.WriteJSON(file, all[:min(len(all), maxLastWriters)])
}

// removeVolume deletes a volume, and forgets its writers.
func (a *Agent) removeVolume(id string) error {
	if err := a.cfg.Volumes.Remove(id); err != nil {
		return err
	}
	return a.forgetWriters(id)
}

func (a *Agent) forgetWriters(volume string) error {
	if err := os.Remove(a.writersFile(volume)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// awaitCurrentData waits while the instance's data is newer than its assignment.
func (in *instance) awaitCurrentData(ctx context.Context) error {
	for told := ""; ; {
		changed := in.changed.Changed()
		reason, err := in.agent.newerData(in.state())
		if reason == "" {
			return err
		}
		if reason != told {
			told = reason
			in.reportWait(reason, app.CauseNewerData)
		}

		select {
		case <-changed:
		case <-time.After(volumeSyncInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// newerData says why an instance must not start on its data, or returns "".
func (a *Agent) newerData(s *lifecycle.State) (reason string, err error) {
	for _, c := range writtenClaims(s.Assignment) {
		next := writerOf(s, c)
		for _, w := range a.lastWriters(c.mountPoint()) {
			if c.data.Kind == app.DataHostPath && w.isUnknownTo(next) {
				return fmt.Sprintf("it isn't started, because %s was turned into the volume %s after the brain's backup: "+
					"'ltc cluster adopt %s' keeps using the volume if that version still runs; otherwise mount the volume instead, "+
					"or start on the outdated directory with 'ltc restart %[3]s'", c.data.Path, w.Converted, w.App), nil
			}
		}

		writers := a.lastWriters(c.volume)
		for _, w := range writers {
			if w.isAheadOf(next) {
				return fmt.Sprintf("it isn't started, because %s was last used by a newer version than the brain knows (%s with the image %s): "+
					"'ltc cluster adopt %[2]s' adopts that version if it still runs; otherwise deploy it again, "+
					"or start the old version on the newer data with 'ltc restart %[4]s'", c.data, w.App, w.Image, next.App), nil
			}
		}

		if c.data.Kind != app.DataVolume || (len(writers) > 0 && writers[0].Store == s.Store) {
			continue
		}
		volumes, err := a.cfg.Volumes.List()
		if err != nil {
			return "", err
		}
		if a.wasReplaced(c, next, volumes) {
			return fmt.Sprintf("it isn't started, because %s was replaced after the brain's backup: it waits for the brain to follow; "+
				"'ltc restart %s' starts it on the former data", c.data, next.App), nil
		}
	}
	return "", nil
}

// wasReplaced reports whether a claimed volume was set aside, and an earlier brain has used another one under its name.
func (a *Agent) wasReplaced(c claim, next lastWriter, volumes []app.ReportedVolume) bool {
	isSetAside := slices.ContainsFunc(volumes, func(v app.ReportedVolume) bool { return v.ID == c.volume && v.VolumeKey != c.data.Volume })
	isUnknown := func(w lastWriter) bool { return w.Store != next.Store && !next.ChangedAt.After(w.ChangedAt) }
	return isSetAside && slices.ContainsFunc(volumes, func(v app.ReportedVolume) bool {
		return v.VolumeKey == c.data.Volume && slices.ContainsFunc(a.lastWriters(v.ID), isUnknown)
	})
}
