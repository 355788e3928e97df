package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/human"
	"lattice/cli/cmdutil"
	"lattice/internal/backoff"
)

// cellPollInterval is how often to check whether a cell is still draining.
const cellPollInterval = time.Second

// A drainWaiter waits until a cell is empty and shows the progress.
type drainWaiter struct {
	st      *cmdutil.Streams
	brain   *client.Client
	cell    string
	timeout time.Duration

	statusLine  cmdutil.StatusLine
	left        []app.Instance
	waiting     []app.Instance    // instances of the same apps that fit on no cell
	hasGlobal   bool              // instances of global apps stay on the cell
	lastSummary string            // last summary that was printed
	reasons     map[string]string // by instance: last printed reason why it can't move
}

// run returns nil when the cell is empty, or why it isn't.
func (d *drainWaiter) run(ctx context.Context) error {
	during, stop := context.WithTimeout(ctx, d.timeout)
	apps := make(chan []app.Status)
	ended := make(chan error, 1)
	var streams sync.WaitGroup
	streams.Go(func() { ended <- d.watch(during, apps) })
	defer streams.Wait()
	defer stop()
	defer d.statusLine.Clear()

	look := time.NewTicker(cellPollInterval)
	spin := time.NewTicker(cmdutil.PollInterval)
	defer look.Stop()
	defer spin.Stop()

	for {
		select {
		case list := <-apps:
			d.left, d.waiting = onCell(list, d.cell)
			if len(d.left) == 0 {
				d.hasGlobal = slices.ContainsFunc(list, func(s app.Status) bool {
					return s.App.Global && slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.Cell == d.cell })
				})
				return nil
			}
			d.printProgress()
		case <-look.C:
			if err := d.checkDraining(during); err != nil {
				return err
			}
		case <-spin.C:
			d.statusLine.Frame++
			d.statusLine.Draw(d.summary())
		case err := <-ended:
			return d.watchError(ctx, err)
		}
	}
}

// waitForVolumes waits until the volumes with snapshots have left the cell, which can be later than their instances,
// and warns about volumes that can't leave.
func (d *drainWaiter) waitForVolumes(ctx context.Context, deadline time.Time) error {
	for said := ""; ; {
		all, err := d.brain.Volumes(ctx)
		all = slices.DeleteFunc(all, func(v app.VolumeStatus) bool { return v.Cell != d.cell || (!v.Policy.Snapshots && !v.Leaving) })
		i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { // a new leader may not have the cell's report yet
			return v.Leaving || (v.Provisioned && v.Image == nil && v.Problem == "" && v.State != app.VolumeLost && !v.CellUnavailable)
		})
		if err == nil && i < 0 {
			for _, v := range all {
				advice := fmt.Sprintf("'%s volume move %s --to CELL' moves it", d.st.Program, v.VolumeKey)
				d.st.Warn("volume %s stays on %s: %s", v.VolumeKey, d.cell, cmp.Or(v.Problem, advice))
			}
			return nil
		}

		if err == nil && said != all[i].ID {
			said = all[i].ID
			d.st.Info("%s: moving volume %s", d.cell, all[i].VolumeKey)
		}
		if time.Now().After(deadline) {
			return &cmdutil.Failure{
				Code:    cmdutil.ExitCommand,
				Details: []string{d.cell + " keeps draining."},
				Err:     cmp.Or(err, fmt.Errorf("%s still has volumes after %v", d.cell, d.timeout)),
				Hint:    fmt.Sprintf("'%[1]s volumes' shows where they are, and '%[1]s doctor' what keeps failing", d.st.Program),
			}
		}
		if !backoff.Sleep(ctx, cellPollInterval/4) {
			return ctx.Err()
		}
	}
}

// watch sends the status of all apps to out whenever it changes.
func (d *drainWaiter) watch(ctx context.Context, out chan<- []app.Status) error {
	return client.RetryStream(ctx, func(ctx context.Context) error {
		return d.brain.WatchApps(ctx, func(list []app.Status) error { return client.SendTo(ctx, out, list) })
	}, func(error) {})
}

// onCell returns the instances left on a cell, and instances of the same apps that wait
// for room elsewhere: an app that is being changed may be waiting for them. Global apps stay, so they don't count.
func onCell(apps []app.Status, cell string) (left, waits []app.Instance) {
	for _, s := range apps {
		isHere := func(in app.Instance) bool { return in.Cell == cell && !in.Stray && in.State != app.Completed }
		if s.App.Global || !slices.ContainsFunc(s.Instances, isHere) {
			continue
		}

		for _, in := range s.Instances {
			if isHere(in) {
				left = append(left, in)
			}
			if in.WaitsForRoom() {
				waits = append(waits, in)
			}
		}
	}

	return left, waits
}

// printProgress prints what is new about the remaining instances.
func (d *drainWaiter) printProgress() {
	if d.reasons == nil {
		d.reasons = map[string]string{}
	}

	for _, in := range d.waiting {
		who := in.Name()
		if d.reasons[who] != in.Reason {
			d.reasons[who] = in.Reason
			d.statusLine.Println(fmt.Sprintf("%s %s", who, d.st.Err.Sanitize(in.Reason)))
		}
	}

	if text := d.summary(); text != d.lastSummary {
		d.lastSummary = text
		if d.statusLine.Screen.TTY {
			d.statusLine.Draw(text)
		} else {
			d.statusLine.Println(text)
		}
	}
}

// summary describes the remaining instances in one line.
func (d *drainWaiter) summary() string {
	if len(d.left) == 0 {
		return d.cell + ": checking what runs there"
	}

	counts := map[string]int{}
	for _, in := range d.left {
		switch {
		case in.Stopping:
			counts["stopping"]++
		case in.Draining:
			counts["draining"]++
		case in.WaitsForRoom():
			counts["waiting for room"]++
		}
	}

	text := fmt.Sprintf("%s: %s left", d.cell, human.Instances(len(d.left)))
	for _, what := range []string{"draining", "stopping", "waiting for room"} {
		if counts[what] > 0 {
			text += fmt.Sprintf(", %d %s", counts[what], what)
		}
	}
	return text
}

// checkDraining returns an error if the cell is no longer being drained. It ignores
// connection errors.
func (d *drainWaiter) checkDraining(ctx context.Context) error {
	cells, err := d.brain.Cells(ctx)
	if err != nil {
		return nil
	}

	i := slices.IndexFunc(cells, func(c api.CellStatus) bool { return c.ID == d.cell })
	if i >= 0 && !cells[i].Draining {
		return cmdutil.Fail(cmdutil.ExitCommand,
			fmt.Errorf("draining %s was cancelled by 'undrain' with %s left", d.cell, human.Instances(len(d.left))))
	}
	return nil
}

// watchError returns why watching ended before the cell was empty.
func (d *drainWaiter) watchError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		d.statusLine.Clear()
		d.st.Info("\n%[2]s keeps draining. '%[1]s cell undrain %[2]s' cancels that.", d.st.Program, d.cell)
		return ctx.Err()
	case !errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("watch %s: %w", d.cell, err)
	}

	const most = 5
	f := &cmdutil.Failure{
		Code: cmdutil.ExitCommand,
		Err:  fmt.Errorf("%s is not empty after %v: %s left", d.cell, d.timeout, human.Instances(len(d.left))),
		Hint: fmt.Sprintf("'%[1]s cell undrain %[2]s' resumes scheduling on it", d.st.Program, d.cell),
	}
	if len(d.waiting) > 0 {
		f.Code = cmdutil.ExitPlacement
	}

	held := slices.DeleteFunc(d.waiting, func(in app.Instance) bool { return in.Cell == d.cell })
	for i, in := range append(slices.Clone(d.left), held...) {
		if i == most {
			f.Details = append(f.Details, "and more")
			break
		}
		text := fmt.Sprintf("%s %s on %s: %s", in.Name(), in.StateText(), in.Cell, in.ReasonText(time.Now()))
		f.Details = append(f.Details, strings.TrimSuffix(text, ": "))
	}

	f.Details = append(f.Details, d.cell+" keeps draining.")
	return f
}

// done reports that the cell is empty, and warns about strays left on it.
func (d *drainWaiter) done(ctx context.Context, out cmdutil.Format) error {
	if out != cmdutil.AsTable {
		cells, err := d.brain.Cells(ctx)
		if err != nil {
			return fmt.Errorf("get the status of %s: %w", d.cell, err)
		}
		cells = slices.DeleteFunc(cells, func(c api.CellStatus) bool { return c.ID != d.cell })
		return out.Encode(d.st.Out, append([]api.CellStatus{}, cells...))
	}

	if d.hasGlobal {
		d.st.Success(d.cell, "%s has only global apps left, which don't move, and gets no new instances.", d.cell)
	} else {
		d.st.Success(d.cell, "%s is empty and gets no new instances.", d.cell)
	}

	strays, err := d.brain.Strays(ctx)
	if err == nil && slices.ContainsFunc(strays, func(in app.Instance) bool { return in.Cell == d.cell }) {
		d.st.Warn("%s still runs strays, which are not moved: '%s list --strays' lists them", d.cell, d.st.Program)
	}
	d.st.Info("'%s cell undrain %s' resumes scheduling on it.", d.st.Program, d.cell)
	return nil
}
