package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"lattice/apply"
	"lattice/apply/plan"
)

func TestUpGivesUpIfTheOnlyPossibleCellIsUnfit(t *testing.T) {
	t.Parallel()
	const file = `volumes: {data: {}}
services:
  db: {image: cluster/test, volumes: ["data:/data"]}
  web: {image: cluster/test, depends_on: [db], %s, privileged: %t, environment: [V=%d]}`

	for name, tie := range map[string]string{"volume": `volumes: ["data:/data"]`, "network": `network_mode: "service:db"`} {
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
