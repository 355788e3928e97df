package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/apply"
	"lattice/apply/plan"
	"lattice/test/clustertest"
)

// sharedNetwork ties a service to the cell of db. Its command opens no port, because db has taken the image's.
const sharedNetwork = `network_mode: "service:db", command: [sleep]`

func TestUpGivesUpIfTheOnlyPossibleCellIsUnfit(t *testing.T) {
	t.Parallel()
	const file = `volumes: {data: {}}
services:
  db: {image: cluster/test, volumes: ["data:/data"]}
  web: {image: cluster/test, depends_on: [db], %s, privileged: %t, environment: [V=%d]}`

	for name, tie := range map[string]string{"volume": `volumes: ["data:/data"]`, "network": sharedNetwork} {
		for _, runs := range []bool{false, true} {
			runVirtual(t, fmt.Sprint(name, " ", runs), func(t *testing.T) {
				s := newShop(t)
				if err := s.up(fmt.Sprintf(file, tie, !runs, 1)); (err == nil) != runs {
					t.Fatalf("the first deploy has ended with %v", err)
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				s.write(fmt.Sprintf(file, tie, true, 2))
				_, err := composeUp(ctx, s.engine, s.source, plan.Options{})
				if _, failed := errors.AsType[*apply.Failure](err); !failed || ctx.Err() != nil {
					t.Fatalf("got %v, want a failure within a minute: %+v", err, s.Status("web.shop").Instances)
				}
				s.must(s.up(fmt.Sprintf(file, tie, false, 3)))
			})
		}
	}
}

func TestUpGivesUpIfTheOldVersionCrashesWhileTheNewOneFitsNowhere(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		const file = `volumes: {data: {}}
services:
  web: {image: cluster/test, command: [breaks], volumes: ["data:/data"], privileged: %t}`

		s := newShop(t)
		broken := make(chan struct{})
		s.Program("breaks", func(p *clustertest.Process) int {
			select {
			case <-broken:
			case <-p.Stopped:
			}
			return 1
		})
		s.must(s.up(fmt.Sprintf(file, false)))

		time.AfterFunc(time.Second, func() { close(broken) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s.write(fmt.Sprintf(file, true))
		_, err := composeUp(ctx, s.engine, s.source, plan.Options{})

		failure, failed := errors.AsType[*apply.Failure](err)
		if !failed || ctx.Err() != nil || !strings.Contains(strings.Join(failure.Details, "\n"), "privileged") {
			t.Fatalf("got %+v, want a failure within a minute that names the obstacle", err)
		}
	})
}
