package volumebackup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/sessions"
)

// Tags returns the tags of the snapshot for a backup, except sessions.BackupBytesTag.
func Tags(b app.VolumeBackup) []string {
	what := "volume=" + b.Volume.String()
	switch {
	case b.State:
		what = "state"
	case b.Directory != "":
		what = "directory=" + (&url.URL{Path: b.Directory}).EscapedPath()
	}

	tags := []string{strings.ReplaceAll(what, ",", "%2C"), "at=" + b.At.UTC().Format(time.RFC3339Nano)} // restic splits at commas
	tags = append(tags, fmt.Sprint("format=", backupFormat))
	if b.Cell != "" {
		tags = append(tags, "cell="+url.QueryEscape(b.Cell))
	}
	if b.Plan != "" {
		tags = append(tags, "plan="+b.Plan)
	}
	if b.Rights != "" {
		tags = append(tags, "rights="+b.Rights)
	}
	if b.ProjectOwned {
		tags = append(tags, "owner=project")
	}
	if b.Database.Template != "" {
		encoded, _ := json.Marshal(b.Database) // it only has strings and a number
		tags = append(tags, "database="+base64.RawURLEncoding.EncodeToString(encoded))
	}
	return tags
}

// newerPrefix begins the name of a snapshot that has a newer format, and so a Problem.
const newerPrefix = "newer."

// fromTags is the inverse of Tags. It returns the zero value for a snapshot that Lattice hasn't made in that project's repository.
func fromTags(project, snapshot string, tags []string) app.VolumeBackup {
	values := map[string]string{}
	for _, tag := range tags {
		name, value, _ := strings.Cut(tag, "=")
		values[name] = value
	}

	b := app.VolumeBackup{Snapshot: snapshot, Project: project, State: project == ""}
	format, _ := strconv.Atoi(values["format"]) // without the tag, it's the first
	if err := app.CheckFormat("the backup", format, backupFormat); err != nil {
		b.Name = fmt.Sprintf("%s%.8s", newerPrefix, snapshot)
		b.At, _ = time.Parse(time.RFC3339Nano, values["at"]) // so that a restore doesn't take an older one for the newest
		b.Problem = err.Error()
		return b
	}

	b.Plan = values["plan"]
	b.ProjectOwned = values["owner"] == "project"
	b.Rights = values["rights"]
	b.Cell, _ = url.QueryUnescape(values["cell"])
	bytes, _ := strconv.ParseUint(values[strings.TrimSuffix(sessions.BackupBytesTag, "=")], 10, 62)
	b.Bytes = int64(bytes)
	if encoded, err := base64.RawURLEncoding.DecodeString(values["database"]); err != nil || json.Unmarshal(encoded, &b.Database) != nil {
		b.Database = app.DatabaseBackup{} // it's then the backup of a plain volume
	}

	var err error
	if b.At, err = time.Parse(time.RFC3339Nano, values["at"]); err != nil {
		return app.VolumeBackup{}
	}

	switch {
	case b.State:
	case values["directory"] != "":
		b.Directory, err = url.PathUnescape(values["directory"])
	default:
		if b.Volume, err = app.ParseVolumeKey(values["volume"]); app.ProjectOf(b.Volume.Owner()) != project {
			return app.VolumeBackup{}
		}
	}
	if err != nil {
		return app.VolumeBackup{}
	}
	return b.Named()
}

// List returns all backups, sorted by source and then newest first. Without a passphrase, only archives are listed. A
// repository that can't be read is listed as a single backup with a Problem, because the others can be used.
func (s *Store) List(ctx context.Context) ([]app.VolumeBackup, error) { return s.ListFor(ctx, "") }

// ListFor is List without reading the repositories of other projects, unless project is "".
func (s *Store) ListFor(ctx context.Context, project string) ([]app.VolumeBackup, error) {
	all, err := s.archives(ctx)
	var repos []*repository
	if err == nil && s.HasPassphrase() {
		repos, err = s.repositories(ctx)
	}
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	s.archived = slices.Clone(all)
	for _, r := range s.repos {
		if !slices.Contains(repos, r) {
			r.known = nil
		}
	}
	s.mu.Unlock()

	for _, r := range s.recorded() {
		if !slices.Contains(repos, r) {
			if _, err := s.locate(ctx, r); errors.Is(err, errMissing) {
				all = append(all, app.VolumeBackup{Name: r.dir, Problem: err.Error()})
			}
		}
	}

	for _, r := range repos {
		if project != "" && r.project != project {
			continue
		}

		some, err := s.ListProject(ctx, r.project)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err != nil {
			some = []app.VolumeBackup{{Name: r.dir, Problem: err.Error()}}
		}
		all = append(all, some...)
	}

	slices.SortFunc(all, compareBackups)
	return all, nil
}

func compareBackups(a, b app.VolumeBackup) int {
	return cmp.Or(a.Volume.Compare(b.Volume), strings.Compare(a.Source(), b.Source()), b.At.Compare(a.At), strings.Compare(a.Name, b.Name))
}

// ListProject is List for a single repository. Snapshots never change, so restic only runs if there are new snapshots.
func (s *Store) ListProject(ctx context.Context, project string) ([]app.VolumeBackup, error) {
	r := s.repository(project)
	if err := r.listing.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer r.listing.Release(1)

	entries, err := s.files().list(ctx, path.Join(r.dir, snapshotFiles), false)
	if err != nil {
		return nil, fmt.Errorf("list the backups in %s: %w", s.where(), err)
	}

	s.mu.Lock()
	before := r.known
	s.mu.Unlock()

	now := map[string]app.VolumeBackup{}
	fresh := map[string][]byte{}
	for _, e := range entries {
		if b, ok := before[e.name]; ok && b.Problem == "" {
			now[e.name] = b
		} else if isID(e.name) {
			data, err := s.readSmall(ctx, path.Join(r.dir, snapshotFiles, e.name))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			} else if err != nil {
				return nil, fmt.Errorf("list the backups in %s: %w", s.where(), err)
			}

			now[e.name] = app.VolumeBackup{
				Name:     "damaged." + e.name[:8],
				Project:  project,
				Snapshot: e.name,
				Problem:  "a damaged snapshot in " + s.place(r),
			}
			if fmt.Sprintf("%x", sha256.Sum256(data)) == e.name {
				fresh[e.name] = data
			}
		}
	}

	described, err := s.describe(ctx, r, fresh)
	if err != nil {
		return nil, fmt.Errorf("list the backups in %s: %w", s.place(r), err)
	}

	maps.Copy(now, described)
	s.mu.Lock()
	r.known = now
	s.mu.Unlock()

	all := slices.DeleteFunc(slices.Collect(maps.Values(now)), func(b app.VolumeBackup) bool { return b.Name == "" })
	slices.SortFunc(all, compareBackups)
	return all, nil
}

func (s *Store) readSmall(ctx context.Context, name string) ([]byte, error) {
	return readSmall(ctx, s.files(), name)
}

func readSmall(ctx context.Context, from files, name string) ([]byte, error) {
	f, _, err := from.open(ctx, name, 0, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 16*maxSmallFile))
}

// describe lets restic decrypt snapshots, which need not be in the repository. Unreadable snapshots are left out.
func (s *Store) describe(ctx context.Context, r *repository, files map[string][]byte) (map[string]app.VolumeBackup, error) {
	if len(files) == 0 {
		return nil, nil
	}

	a := s.newAccess(ctx, r, reading)
	defer a.Close()

	a.snapshots = files
	a.onlyThese = true
	out, err := a.output("snapshots", "--json", "--no-lock")
	if err != nil {
		return map[string]app.VolumeBackup{}, err
	}

	var snapshots []struct {
		ID   string
		Tags []string
	}
	err = json.Unmarshal(out, &snapshots)

	all := map[string]app.VolumeBackup{}
	for _, snapshot := range snapshots {
		all[snapshot.ID] = fromTags(r.project, snapshot.ID, snapshot.Tags)
	}
	return all, err
}

// changeKnown changes a copy of r.known, so that its readers need no lock. The caller holds r.listing.
func (s *Store) changeKnown(r *repository, change func(map[string]app.VolumeBackup)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := map[string]app.VolumeBackup{}
	maps.Copy(known, r.known)
	change(known)
	r.known = known
}

// Newest returns the time of the newest backup for each app.VolumeBackup.Source, among the backups listed so far.
func (s *Store) Newest() map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()

	newest := map[string]time.Time{}
	all := slices.Clone(s.archived)
	for _, r := range s.repos {
		all = slices.AppendSeq(all, maps.Values(r.known))
	}

	for _, b := range all {
		if b.At.After(newest[b.Source()]) {
			newest[b.Source()] = b.At
		}
	}
	return newest
}

// Remove deletes a backup that List has returned. Data that no other backup needs is deleted by the next prune.
// userWaits is as in Append.
func (s *Store) Remove(ctx context.Context, b app.VolumeBackup, userWaits bool) error {
	if err := s.inUse.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.inUse.Release(1)

	if b.Snapshot == "" {
		return s.removeArchive(ctx, b.Name)
	}
	if b.Problem != "" && strings.HasPrefix(b.Name, newerPrefix) {
		return app.Conflict("%s", b.Problem)
	}

	r := s.repository(b.Project)
	if userWaits {
		s.interruptUpkeep(r)
	}
	if err := r.use.Acquire(ctx, 1); err != nil { // a check would take a snapshot that vanishes for damage
		return err
	}
	defer r.use.Release(1)

	if err := r.listing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.listing.Release(1)

	if err := s.wantPrune(r); err != nil {
		return err
	}
	if err := s.files().remove(ctx, path.Join(r.dir, snapshotFiles, b.Snapshot)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the backup %s from %s: %w", b.Name, s.where(), err)
	}

	s.changeKnown(r, func(known map[string]app.VolumeBackup) { delete(known, b.Snapshot) })
	return nil
}
