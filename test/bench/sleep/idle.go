package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/internal/backoff"
	"lattice/test/lab"
)

const (
	inUse = 3 // apps that stay awake

	// settling is how long Lattice and the apps get to finish what follows a start or a change, and to return memory.
	settling = 15 * time.Second
)

// idle lets all but a few apps go to swap, and measures what that saves.
func (m *machine) idle(ctx context.Context, o options, images []string, apps []target, r *result) error {
	backoff.Sleep(ctx, settling)
	awake, err := m.memory(ctx, apps)
	if err != nil {
		return err
	}
	if err := m.setSleepAfter(ctx, apps[inUse:], nap); err != nil {
		return err
	}

	for _, t := range apps[inUse:] {
		if err := m.await(ctx, t, "in swap", isSwapped); err != nil {
			return err
		}
	}

	slept := time.Now()
	if o.has("cpu") {
		err = withMachine(o.base, func(older *machine) error { return m.compareCPU(ctx, o, older, images, r) })
	} else {
		backoff.Sleep(ctx, settling)
	}
	if err != nil {
		return err
	}

	asleep, err := m.memory(ctx, apps)
	if err != nil {
		return err
	}

	for _, t := range apps[inUse:] {
		if in, err := m.instance(ctx, t); err != nil || !isSwapped(in) || in.Sleep.Since.After(slept) {
			return errors.Join(err, fmt.Errorf("%s hasn't slept through: %+v", t.name, in.Sleep))
		}
	}

	if o.has("memory") {
		r.Memory = new(compare("MiB", "all awake", fmt.Sprint(len(apps)-inUse, " asleep"), awake, asleep))
	}
	return nil
}

// compareCPU gives an older Lattice the same apps, and measures both at once.
func (m *machine) compareCPU(ctx context.Context, o options, older *machine, images []string, r *result) error {
	if _, err := older.createPrograms(ctx, images, o.apps); err != nil {
		return err
	}

	backoff.Sleep(ctx, settling)
	olderUsed, olderErr := older.watchCPU()
	used, err := m.watchCPU()
	if err := errors.Join(err, olderErr); err != nil || !backoff.Sleep(ctx, o.idle) {
		return errors.Join(err, ctx.Err())
	}

	before, olderErr := olderUsed()
	now, err := used()
	if err := errors.Join(err, olderErr); err != nil {
		return err
	}

	r.IdleCPU = new(compare(fmt.Sprint("ms of CPU in ", o.idle), "older, all awake", fmt.Sprint(o.apps-inUse, " asleep"), before, now))
	return nil
}

// compare prints two columns of amounts, and returns the ratio of the second's sum to the first's.
func compare(unit, firstTitle, secondTitle string, first, second map[string]float64) float64 {
	rows := maps.Clone(first)
	maps.Copy(rows, second)
	var firstSum, secondSum float64
	fmt.Printf("\n%-20s %10s %10s\n", unit, firstTitle, secondTitle)
	for _, row := range slices.Sorted(maps.Keys(rows)) {
		fmt.Printf("%-20s %10.1f %10.1f\n", row, first[row], second[row])
		firstSum, secondSum = firstSum+first[row], secondSum+second[row]
	}

	fmt.Printf("%-20s %10.1f %10.1f\n", "sum", firstSum, secondSum)
	return lab.Round(secondSum / firstSum)
}
