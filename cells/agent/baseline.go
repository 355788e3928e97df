package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
)

// How long an instance may take to answer an HTTP request. A server that opens its port first answers once it has loaded the app.
const (
	oldAnswerTimeout = 2 * time.Second
	newAnswerTimeout = 5 * time.Second
)

// answerSurveys measures the instance's baseline whenever the brain asks for it, until ctx is done.
func (in *instance) answerSurveys(ctx context.Context, _ *lifecycle.State) error {
	for ctx.Err() == nil {
		s, err := in.await(ctx, (*lifecycle.State).OwesSurvey)
		if err != nil {
			break
		}
		in.send(lifecycle.Surveyed{Revision: s.Assignment.Survey, Baseline: in.survey(ctx, s)})
	}
	return ctx.Err()
}

// survey returns what the instance does on its ports. Whatever can't be found out isn't asked of the new version.
func (in *instance) survey(ctx context.Context, s *lifecycle.State) app.Baseline {
	ctx, cancel := context.WithTimeout(ctx, oldAnswerTimeout)
	defer cancel()

	listeners, _ := in.agent.cfg.Runtime.Listeners(ctx, s.GUID) // scanListeners reports errors
	b := app.Baseline{Ports: app.OpenPorts(s.Attachment.Ports, listeners)}
	ports := slices.DeleteFunc(slices.Clone(b.Ports), func(port int) bool { return !health.MaySpeakHTTP(port, listeners) })
	if len(ports) == 0 || s.Container.Paused {
		return b
	}

	done, err := in.agent.KeepAwake(ctx, s.GUID)
	if err != nil {
		return b
	}
	defer done()

	errs := make([]error, len(ports))
	var probes sync.WaitGroup
	for i, port := range ports {
		probes.Go(func() { errs[i] = in.agent.prober.ProbeAnswer(ctx, port, &s.Assignment.App, s.Attachment, s.Domain) })
	}
	probes.Wait()

	for i, port := range ports {
		if errs[i] == nil {
			b.HTTP = append(b.HTTP, port)
		}
	}
	return b
}

// awaitBaseline returns once the instance does what the previous version did, or no longer has to. It only fails when ctx ends.
func (in *instance) awaitBaseline(ctx context.Context, s *lifecycle.State) error {
	now, err := in.await(ctx, func(s *lifecycle.State) bool { return s.Baseline().Surveying == "" })
	if err != nil || len(now.Baseline().Ports) == 0 {
		return ctx.Err()
	}

	hasNoted := false
	_, err = health.Watch(ctx, &trialTarget{target: in.target(s)}, health.Trial(&s.Assignment.App), func(v health.Verdict) {
		hasNoted = true
		in.send(lifecycle.Noted{Reason: v.Reason, Cause: v.Cause})
	})

	// Otherwise the note is that of the health check.
	if hasNoted {
		in.send(lifecycle.Noted{})
	}
	return err
}

// A trialTarget is a health.Target whose probes compare the container with its baseline.
type trialTarget struct {
	*target
	wasReady   bool
	unreadyFor time.Duration
}

// Age counts from the time at which a Compose service first passed its health check. Until then, that check says how long to wait.
func (t *trialTarget) Age() time.Duration {
	age := t.target.Age()
	t.wasReady = t.wasReady || !t.s.Assignment.App.Compose || !t.in.state().Unready
	if !t.wasReady {
		t.unreadyFor = age
	}
	return age - t.unreadyFor
}

func (t *trialTarget) Probe(ctx context.Context, _ app.Check) error {
	ctx, cancel := context.WithTimeout(ctx, newAnswerTimeout)
	defer cancel()

	now := t.in.state()
	a := &now.Assignment.App
	prober := t.in.agent.prober
	listeners := t.listeners(ctx)
	required := health.Required(now.Baseline(), a, t.s.Attachment.Ports, listeners)

	for _, closed := range app.FindClosedPorts(required.Ports, listeners) {
		isUnlisted := len(listeners) >= app.MaxListeners && prober.ProbeTCP(ctx, t.s.Attachment.IP, closed.Port) == nil
		if !isUnlisted {
			t.scanSometimes(ctx)
			return health.ClosedPortError(closed, now.Baseline(), t.s.Attachment.Ports[0].Container, listeners)
		}
	}

	for _, port := range required.HTTP {
		if !health.MaySpeakHTTP(port, listeners) {
			return fmt.Errorf("port %d is open, but not for HTTP", port)
		}
		if err := prober.ProbeAnswer(ctx, port, a, t.s.Attachment, t.s.Domain); err != nil {
			return err
		}
	}
	return nil
}
