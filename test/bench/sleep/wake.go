package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// nap is the --sleep-after of the real programs. With swap, their memory is reclaimed after as long again.
const nap = 2 * time.Second

// thaw returns the most milliseconds that a program needs more when it's frozen, but still in RAM.
func (m *machine) thaw(ctx context.Context, apps []target, rounds int) (float64, error) {
	inRAM := func(in app.Instance) bool { return in.Asleep() && !isSwapped(in) }
	frozen, awake, err := m.visitSleepers(ctx, apps, rounds, "frozen in RAM", inRAM)
	if err != nil {
		return 0, err
	}

	worst := math.Inf(-1)
	fmt.Printf("\n%-10s %10s %10s %10s\n", "ms", "awake", "frozen", "slowest")
	for i, t := range apps {
		fmt.Printf("%-10s %10.1f %10.1f %10.1f\n", t.program, lab.Median(awake[i]), lab.Median(frozen[i]), slices.Max(frozen[i]))
		worst = max(worst, lab.Median(frozen[i])-lab.Median(awake[i]))
	}
	return worst, nil
}

// wake returns the worst ratio of a program's time to wake from swap to its cold start. The files are cached for both.
func (m *machine) wake(ctx context.Context, apps []target, rounds int) (float64, error) {
	swapped, _, err := m.visitSleepers(ctx, apps, rounds, "in swap", isSwapped)
	if err != nil {
		return 0, err
	}

	var worst float64
	fmt.Printf("\n%-10s %10s %10s %10s %10s\n", "ms", "cold start", "from swap", "slowest", "ratio")
	for i, t := range apps {
		var cold []float64
		for range rounds {
			took, err := m.coldStart(ctx, t)
			if err != nil {
				return 0, err
			}
			cold = append(cold, milliseconds(took))
		}

		ratio := lab.Median(swapped[i]) / lab.Median(cold)
		fmt.Printf("%-10s %10.0f %10.0f %10.0f %10.2f\n", t.program, lab.Median(cold), lab.Median(swapped[i]), slices.Max(swapped[i]), ratio)
		worst = max(worst, ratio)
	}

	return worst, nil
}

// visitSleepers visits each app in turn once the app has reached a state, and again right after that. visitSleepers
// returns the milliseconds of both visits by app and round, and leaves the apps awake.
func (m *machine) visitSleepers(ctx context.Context, apps []target, rounds int, state string, reached func(app.Instance) bool) (
	asleep, awake [][]float64, err error,
) {
	if err := m.setSleepAfter(ctx, apps, nap); err != nil {
		return nil, nil, err
	}

	asleep = make([][]float64, len(apps))
	awake = make([][]float64, len(apps))
	visited := make([]time.Time, len(apps))
	for range rounds {
		for i, t := range apps { // wait for all apps first, so that no app is being swapped out during a visit
			again := func(in app.Instance) bool { return reached(in) && in.Sleep.Since.After(visited[i]) }
			if err := m.await(ctx, t, state, again); err != nil {
				return nil, nil, err
			}
		}

		for i, t := range apps {
			visited[i] = time.Now()
			first, err := m.visit(ctx, t)
			backoff.Sleep(ctx, 50*time.Millisecond) // for the app's work after waking, such as overdue timers
			second, secondErr := m.visit(ctx, t)
			if err := errors.Join(err, secondErr); err != nil {
				return nil, nil, err
			}
			asleep[i], awake[i] = append(asleep[i], milliseconds(first)), append(awake[i], milliseconds(second))
		}
	}

	return asleep, awake, m.setSleepAfter(ctx, apps, 0)
}

// coldStart stops an app, and returns the time from a new start to the first answer. The app's data is kept.
func (m *machine) coldStart(ctx context.Context, t target) (time.Duration, error) {
	if _, err := m.client.SetStopped(ctx, t.name, true); err != nil {
		return 0, err
	}
	if err := m.await(ctx, t, "stopped", func(in app.Instance) bool { return in.State == "" }); err != nil {
		return 0, err
	}

	began := time.Now()
	if _, err := m.client.SetStopped(ctx, t.name, false); err != nil {
		return 0, err
	}

	err := m.awaitAnswer(ctx, t)
	return time.Since(began), err
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
