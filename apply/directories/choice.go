package directories

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/source"
)

// keepsMounted reports whether the user has left out a directory, a part of it, or a directory around it.
func (b *binder) keepsMounted(name string) bool {
	return slices.ContainsFunc(slices.Concat(b.Source.KeepMounted, b.declined), func(given string) bool {
		return app.PathsOverlap(directoryName(given), name)
	})
}

// directoryName returns a path that the user has typed in the form of app.Conversion.Name.
func directoryName(given string) string {
	name := path.Clean(given)
	if path.IsAbs(name) || name == "." {
		return name
	}
	return "./" + name
}

// checkKeepMounted keeps a typing error from converting the directory that was meant to stay.
func (b *binder) checkKeepMounted() error {
	for _, given := range b.Source.KeepMounted {
		name := directoryName(given)
		inProject := slices.ContainsFunc(b.directories, func(d *directory) bool { return d.name == name })
		onHost := slices.ContainsFunc(b.hostMounts(), func(m hostMount) bool { return m.Path == name })
		switch {
		case b.Source.Directories == source.CopyDirectories:
			return apply.Fail(apply.BadInput, errors.New("--keep-mounted can't be used with --directories copy: use --directories volume"))
		case !inProject && !onHost:
			return apply.Fail(apply.BadInput, fmt.Errorf("no service mounts %s: give --keep-mounted a path such as ./data or /srv/media", given))
		}
	}
	return nil
}

// A conversionChooser shows the directories that could become volumes, and lets the user choose.
type conversionChooser struct {
	*apply.Env
	preview bool
	bytes   map[string]int64 // chosen so far, by cell
}

// choose reports whether a directory should become a volume. It stops no service.
func (ch conversionChooser) choose(ctx context.Context, c Conversion) (bool, error) {
	refuse := func(err error) error {
		return &apply.Failure{
			Kind: apply.Failed,
			Err:  fmt.Errorf("can't turn %s into a volume: %w", c.Name, err),
			Hint: "the project is unchanged; to leave that directory out, add --keep-mounted " + apply.ShellWord(c.Name),
		}
	}
	cells, err := ch.Brain.Cells(ctx)
	i := slices.IndexFunc(cells, func(o api.CellStatus) bool { return o.ID == c.Cell && o.State == app.CellAlive && !o.Draining })
	if i < 0 {
		if err != nil {
			return false, err
		}
		return false, refuse(fmt.Errorf("cell %s, which has it, is down or drained", c.Cell))
	}

	ch.Progress.Info("Measuring %s", c.Name)
	result, err := runHelper(ctx, ch.Env, c.helper([]app.Volume{c.From}, "size", c.From.Path, helperResult), helperResult)
	if err != nil {
		return false, refuse(err)
	}
	size, err := strconv.ParseInt(result, 10, 64)
	if err != nil {
		return false, refuse(err)
	}
	if size < 0 {
		ch.Progress.Info("note: %s stays mounted, because it isn't a directory", c.Name)
		return false, nil
	}

	ch.Progress.Info("%s on cell %s has %s.", c.Name, c.Cell, human.Size(size))
	mustAsk := ch.Ask != nil && !ch.Force && !ch.preview
	if mustAsk && !ch.Ask(fmt.Sprintf("Turn %s into a volume? Its services stop while it is copied.", c.Name)) {
		return false, nil
	}

	ch.bytes[c.Cell] += size - c.Leftover.Bytes
	err = errors.Join(checkRoom(cells[i].Cell, ch.bytes[c.Cell]), ch.checkNoTasks(ctx, c))
	switch {
	case err != nil && ch.preview: // the user still wants to see the other sizes
		ch.Progress.Warn("%v", refuse(err))
	case err != nil:
		return false, refuse(err)
	}
	return true, nil
}

// helperResult is the result file of a helper's task.
const helperResult = "/result"

// checkRoom returns an error if a cell is known to lack the room for volumes with so many bytes, and a tenth more.
func checkRoom(c app.Cell, bytes int64) error {
	needed := bytes + bytes/10
	if h := c.HostStatus; h != nil && h.DiskTotalMB > 0 && needed > int64(h.DiskFreeMB)<<20 {
		return fmt.Errorf("the volumes need %s, and cell %s has %s free", human.Size(needed), c.ID, human.Size(int64(h.DiskFreeMB)<<20))
	}
	return nil
}

// checkNoTasks returns an error if a task could write to the original during or after the copy.
func (ch conversionChooser) checkNoTasks(ctx context.Context, c Conversion) error {
	tasks, err := ch.Brain.Tasks(ctx)
	for _, task := range tasks {
		if task.State != app.Completed && slices.ContainsFunc(task.App.WrittenData(0), c.From.Data("", 0).Overlaps) {
			return fmt.Errorf("the task %s writes to it: wait until that has ended", task.Name)
		}
	}
	return err
}
