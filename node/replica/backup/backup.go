// Package backup writes the brain's directory to an encrypted archive, and restores such archives.
package backup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/cells/containerd"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
	"lattice/node/run"
	"lattice/store"
	"lattice/store/volumebackup"
)

// A backup is a tar archive, usually gzipped. The archive begins with a description in JSON, followed by the files of
// the brain's directory.
const (
	backupFormat   = 2 // the archive of format 1 is the same, with a store of schema 1
	backupInfoFile = "lattice-backup.json"
	storeFile      = quorum.StoreFile
)

// Info describes a backup.
type Info struct {
	Format    int       `json:"format"`
	Schema    int       `json:"schema,omitempty"` // the store has this schema, or an earlier one
	CreatedAt time.Time `json:"at"`
	Version   string    `json:"version"` // of lattice
	Host      string    `json:"host"`
	Domain    string    `json:"domain"`
	Several   bool      `json:"several,omitempty"` // the cluster had several brains

	// MissingImages holds the images that the brain couldn't copy from other brains in time; only set by Write.
	MissingImages []string `json:"-"`
}

// Write writes a backup of the cluster to w: a consistent copy of the store, the store's key, config files and events,
// and if pushed is set also the images that were pushed or built. This machine's brain need not be running, and the
// cluster may have several brains. The backup contains all secrets of the cluster.
func Write(ctx context.Context, cfg config.BrainConfig, version string, pushed bool, w io.Writer) (Info, error) {
	z, err := gzip.NewWriterLevel(w, gzip.BestSpeed) // image layers are already compressed
	if err != nil {
		return Info{}, err
	}
	label, err := writeTar(ctx, cfg, version, pushed, func() ([]byte, error) { return storeSnapshot(ctx, cfg) }, z)
	if err != nil {
		return label, err
	}
	return label, z.Close()
}

// WriteState is like Write, but runs in the leader and calls snapshot to copy the store. The output is uncompressed, so
// that restic can deduplicate.
func WriteState(
	ctx context.Context, cfg config.BrainConfig, version string, snapshot func(io.Writer) error, w io.Writer,
) (missingImages []string, err error) {
	label, err := writeTar(ctx, cfg, version, true, func() ([]byte, error) {
		var b bytes.Buffer
		err := snapshot(&b)
		return b.Bytes(), err
	}, w)
	return label.MissingImages, err
}

// Location returns where a brain keeps backups.
func Location(cfg config.BrainConfig) volumebackup.Config {
	return volumebackup.Config{
		Location:       cfg.VolumeBackups,
		S3Endpoint:     cfg.S3Endpoint,
		S3Credentials:  cfg.S3Credentials,
		SFTPKey:        cfg.SFTPKey,
		SFTPKnownHosts: cfg.SFTPKnownHosts,
		StateDir:       filepath.Join(cfg.DataDir, "brain"),
		VolumesDir:     filepath.Join(cfg.DataDir, "cell", "volumes"),
	}
}

// LocationOptions is the inverse of Location, for state.SetOptions.
func LocationOptions(c volumebackup.Config) map[string]string {
	return map[string]string{
		"volume-backups": c.Location, "s3-endpoint": c.S3Endpoint, "s3-credentials": c.S3Credentials,
		"sftp-key": c.SFTPKey, "sftp-known-hosts": c.SFTPKnownHosts,
	}
}

func writeTar(
	ctx context.Context, cfg config.BrainConfig, version string, pushed bool, snapshot func() ([]byte, error), w io.Writer,
) (Info, error) {
	if err := run.CheckDataDir(cfg.DataDir); err != nil {
		return Info{}, err
	}

	dir := filepath.Join(cfg.DataDir, "brain")
	host, err := os.Hostname()
	if err != nil {
		return Info{}, err
	}

	offer, _ := state.ReadAccess(cfg) // only for the description
	label := Info{
		Format:    backupFormat,
		Schema:    store.Schema,
		CreatedAt: time.Now().UTC().Truncate(time.Second),
		Version:   version,
		Host:      host,
		Domain:    cmp.Or(offer.Domain, cfg.Domain),
		Several:   quorum.Several(dir),
	}
	c, err := takeContent(ctx, cfg, pushed, snapshot)
	if err != nil {
		return Info{}, err
	}

	label.MissingImages = c.missing
	text, err := json.Marshal(label)
	if err != nil {
		return Info{}, err
	}

	t := tar.NewWriter(w)
	if err := addFile(t, backupInfoFile, text); err != nil {
		return label, err
	}
	if err := addFile(t, storeFile, c.store); err != nil {
		return label, err
	}
	if err := addDir(t, dir); err != nil {
		return label, err
	}
	if err := addImages(ctx, t, dir, c.images); err != nil {
		return label, err
	}
	return label, t.Close()
}

var errOtherVersion = app.Conflict("this program can't reach the brain that runs here, which may be too old for it: " +
	"make the backup with the program that the brain runs, or stop Lattice first")

// storeSnapshot returns a copy of the store, from the leader if this brain is running
// and otherwise from its disk.
func storeSnapshot(ctx context.Context, cfg config.BrainConfig) ([]byte, error) {
	var b bytes.Buffer
	if run.LockOwner(cfg.DataDir) != 0 {
		offer, err := state.ReadAccess(cfg)
		if err != nil {
			return nil, err
		}
		if offer.Token == "" {
			return nil, errOtherVersion
		}

		client, err := client.New(client.Config{URL: offer.LocalAPI, Token: offer.Token, CA: offer.CA, Net: cfg.Net})
		if err != nil {
			return nil, err
		}
		defer client.Close()

		err = client.Snapshot(ctx, &b)
		if errors.Is(err, api.ErrOldBrain) {
			return nil, errOtherVersion
		}
		if errors.Is(err, app.ErrNoLeader) {
			return nil, fmt.Errorf("%w; to back up what this brain has, stop Lattice on it and try again", err)
		}
		if err != nil {
			return nil, fmt.Errorf("get a copy of the store from the brain: %w", err)
		}
		return b.Bytes(), nil
	}

	var err error
	if dir := filepath.Join(cfg.DataDir, "brain"); quorum.Several(dir) {
		err = quorum.Snapshot(ctx, dir, containerd.UnpackEtcd, &b)
	} else {
		err = store.Copy(filepath.Join(dir, storeFile), &b)
	}
	return b.Bytes(), err
}

// addDir adds the files of the brain's directory, except the store and its copies, images, logs, charts and the files for
// membership in a group of brains. addDir skips temporary files, and files that are deleted in the meantime.
func addDir(t *tar.Writer, dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		name, relErr := filepath.Rel(dir, path)
		isStore := strings.HasPrefix(name, quorum.EtcdDir) || strings.HasPrefix(strings.TrimPrefix(name, "."), store.CopyPrefix)
		if d != nil && d.IsDir() && (name == state.ImagesDir || name == state.LogsDir || isStore) {
			return fs.SkipDir
		}

		skipped := name == storeFile || name == state.HistoryFile || name == state.CopyFile || name == quorum.MemberFile
		if err = errors.Join(err, relErr); err != nil || !d.Type().IsRegular() || skipped || strings.HasPrefix(d.Name(), ".") {
			return err
		}

		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return addFile(t, filepath.ToSlash(name), data)
	})
}

// addImages adds files of the registry.
func addImages(ctx context.Context, t *tar.Writer, dir string, files []string) (err error) {
	for _, name := range files {
		if err = errors.Join(err, ctx.Err()); err != nil {
			break
		}
		err = addLargeFile(t, dir, filepath.Join(state.ImagesDir, name))
	}
	return err
}

// addLargeFile adds an immutable file without reading everything into memory. A deleted file is skipped.
func addLargeFile(t *tar.Writer, dir, name string) error {
	f, err := os.Open(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := t.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: filepath.ToSlash(name), Mode: 0o600, Size: info.Size()}); err != nil {
		return err
	}

	_, err = io.CopyN(t, f, info.Size())
	return err
}

// addFile adds a file with the given content.
func addFile(t *tar.Writer, name string, data []byte) error {
	if err := t.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Size: int64(len(data))}); err != nil {
		return err
	}
	_, err := t.Write(data)
	return err
}
