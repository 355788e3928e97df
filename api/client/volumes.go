package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"lattice/api"
	"lattice/app"
)

// BackUpVolume saves a copy of a volume, and calls progress until it is complete.
func (c *Client) BackUpVolume(
	ctx context.Context, id string, r api.VolumeBackupRequest, progress func(app.VolumeProgress),
) (app.VolumeBackup, error) {
	last, err := c.copyVolume(ctx, "/volumes/"+url.PathEscape(id)+"/backup", r, progress)
	if err != nil || last.Backup == nil {
		return app.VolumeBackup{}, err
	}
	return *last.Backup, nil
}

// MoveVolume moves a volume to another cell, and calls progress until it is there.
func (c *Client) MoveVolume(ctx context.Context, id string, r api.VolumeMoveRequest, progress func(app.VolumeProgress)) error {
	_, err := c.copyVolume(ctx, "/volumes/"+url.PathEscape(id)+"/move", r, progress)
	return err
}

// PlanVolumeFailover returns what a failover of a volume to its copy on a cell would lose. An empty cell is the one with the newest.
func (c *Client) PlanVolumeFailover(ctx context.Context, id, cell string) (app.VolumeFailover, error) {
	return getJSON[app.VolumeFailover](ctx, c, "/volumes/"+url.PathEscape(id)+"/failover?to="+url.QueryEscape(cell))
}

// FailOverVolume makes a copy of a volume take over from its lost cell, and returns what was done.
func (c *Client) FailOverVolume(ctx context.Context, id string, r app.VolumeFailoverRequest) (f app.VolumeFailover, err error) {
	body, err := json.Marshal(r)
	if err != nil {
		return f, err
	}
	err = c.streamFrom(ctx, http.MethodPost, "/volumes/"+url.PathEscape(id)+"/failover", body, decodeLine(func(done app.VolumeFailover) error {
		f = done
		return nil
	}))
	if errors.Is(err, errStreamEnded) && f.To != "" {
		err = nil
	}
	return f, err
}

// RestoreVolume makes a volume from a backup, calls progress until it is complete, and returns the last progress.
func (c *Client) RestoreVolume(
	ctx context.Context, backup string, r api.VolumeRestoreRequest, progress func(app.VolumeProgress),
) (app.VolumeProgress, error) {
	return c.copyVolume(ctx, "/volume-backups/"+url.PathEscape(backup)+"/restore", r, progress)
}

// UndoRestore puts a volume that a restore has replaced back in its place. The result names what that has replaced in turn.
func (c *Client) UndoRestore(ctx context.Context, id string, r api.VolumeUndoRequest) (app.VolumeProgress, error) {
	return c.copyVolume(ctx, "/volumes/"+url.PathEscape(id)+"/undo-restore", r, func(app.VolumeProgress) {})
}

// PlanVolumeBackups sets when a volume is backed up. An empty plan ends that.
func (c *Client) PlanVolumeBackups(ctx context.Context, id string, p app.VolumeBackupPlan) error {
	return c.callJSON(ctx, http.MethodPut, "/volumes/"+url.PathEscape(id)+"/backups", p, nil)
}

// VolumeBackups returns all backups by volume, the newest first.
func (c *Client) VolumeBackups(ctx context.Context) ([]app.VolumeBackup, error) {
	return getJSON[[]app.VolumeBackup](ctx, c, "/volume-backups")
}

// RemoveVolumeBackup deletes a backup.
func (c *Client) RemoveVolumeBackup(ctx context.Context, name string) error {
	return c.callJSON(ctx, http.MethodDelete, "/volume-backups/"+url.PathEscape(name), nil, nil)
}

// copyVolume makes a request that responds with its progress, and returns the last line.
func (c *Client) copyVolume(
	ctx context.Context, path string, in any, progress func(app.VolumeProgress),
) (last app.VolumeProgress, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return last, err
	}
	err = c.streamFrom(ctx, http.MethodPost, path, body, decodeLine(func(p app.VolumeProgress) error {
		last = p
		progress(p)
		return nil
	}))
	if errors.Is(err, errStreamEnded) && (last.Backup != nil && path != "/volume-backups" || last.Cell != "" || last.Complete) {
		err = nil
	}
	return last, err
}
