package gather

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/diagnose/doctor"
)

// Findings runs the checks of 'ltc doctor' that don't depend on the user's machine. program and version describe the command
// line program, as in doctor.ClusterInput.
func Findings(ctx context.Context, b *client.Client, info api.Info, program, version string) (fs []app.Finding, err error) {
	own, err := b.Diagnose(ctx)
	if err != nil {
		fs = append(fs, app.Finding{
			Check:   "brain's host",
			State:   app.FindingUnknown,
			Message: fmt.Sprintf("the brain can't check its host: %v", err),
		})
	}

	fs = append(fs, own...)
	f := doctor.ClusterInput{Program: program, Now: time.Now(), Client: version, Brain: info.Version}
	if f.Cells, err = readCells(ctx, b); err != nil {
		return nil, err
	}

	strays, err := b.Strays(ctx)
	if err != nil {
		return nil, err
	}

	f.Strays = len(strays)
	if f.Apps, err = b.Apps(ctx); err != nil {
		return nil, err
	}
	if f.Problems, err = b.Problems(ctx); err != nil {
		return nil, err
	}

	f.BackupsOn = info.BackupsOn
	if err := readProtection(ctx, b, &f); err != nil {
		return nil, err
	}

	err = b.Events(ctx, app.EventQuery{Kind: app.EventsLost, Limit: client.AllLines}, false, func(e app.Event) error {
		f.Events = append(f.Events, e)
		return nil
	})
	return slices.Concat(fs, doctor.Cluster(f), doctor.Losses(f)), err
}

// readProtection adds information on the copies, backups and archives of the cluster's data to in.
func readProtection(ctx context.Context, c *client.Client, in *doctor.ClusterInput) (err error) {
	if in.Volumes, err = c.Volumes(ctx); err != nil {
		return err
	}
	if in.Projects, err = c.Projects(ctx); err != nil {
		return err
	}

	services, err := c.Services(ctx)
	if err != nil {
		return err
	}
	in.Databases = map[string]app.Database{}
	for _, s := range services {
		if s.Server != nil {
			in.Databases[s.Name] = *s.Server
		}
	}

	if slices.ContainsFunc(in.Apps, func(st app.Status) bool { return len(st.PinningMounts()) > 0 }) {
		if in.VolumeSettings, err = c.ClusterVolumeSettings(ctx); err != nil {
			return err
		}
	}

	if slices.ContainsFunc(in.Apps, func(st app.Status) bool { return len(doctor.WrittenDirectories(st.App)) > 0 }) {
		listing, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		backups, _ := c.VolumeBackups(listing) // backups that can't be listed protect nothing
		in.DirectoryBackups = map[string]time.Time{}
		for _, b := range backups {
			if b.Directory != "" && b.At.After(in.DirectoryBackups[b.Source()]) {
				in.DirectoryBackups[b.Source()] = b.At
			}
		}
	}

	in.Brains, err = c.Brains(ctx)
	return err
}
