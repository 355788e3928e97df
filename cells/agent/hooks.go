package agent

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
)

const (
	// preStopTimeout is how long the pre_stop hooks may take together, unless the app's stop grace is longer.
	preStopTimeout = time.Minute

	// hookOutputTimeout is how long the output of a hook is awaited after its end. Processes in the background keep it open.
	hookOutputTimeout = 2 * time.Second

	maxHookLines = 1000 // of each stream of a hook that get into the log
)

// A hookStarter starts the command of a hook in the container.
type hookStarter func(cells.Command) (cells.Process, error)

// runPostStart runs the post_start hooks, and returns why one has failed, or "".
func (in *instance) runPostStart(ctx context.Context, s *lifecycle.State) string {
	return in.runHooks(ctx, "post_start", s.Assignment.App.PostStart, func(cmd cells.Command) (cells.Process, error) {
		return in.exec(ctx, lifecycle.NeedCheck, s.GUID, cmd)
	})
}

// runPreStop runs the hooks before the stop signal. The container is stopped even if they fail. Nothing freezes it meanwhile.
func (in *instance) runPreStop(ctx context.Context, s *lifecycle.State) {
	a := &s.Assignment.App
	ctx, cancel := context.WithTimeout(ctx, max(preStopTimeout, time.Duration(a.StopGrace)))
	defer cancel()

	in.runHooks(ctx, "pre_stop", a.PreStop, func(cmd cells.Command) (cells.Process, error) {
		return in.agent.cfg.Runtime.Exec(ctx, s.GUID, cmd)
	})
}

// runHooks runs hooks of a kind, such as post_start, until one fails. It logs and returns why; "" means that none has
// failed, or that the container has ended.
func (in *instance) runHooks(ctx context.Context, kind string, hooks []app.Hook, start hookStarter) (failure string) {
	for i, h := range hooks {
		name := fmt.Sprintf("%s hook %d", kind, i+1)
		switch err := in.runHook(ctx, name, h, start); {
		case errors.Is(err, app.ErrNotFound), errors.Is(err, context.Canceled), errors.Is(ctx.Err(), context.Canceled):
			return ""
		case err != nil:
			failure = fmt.Sprintf("%s failed: %s", name, strings.TrimPrefix(err.Error(), cells.ErrCommand.Error()+": "))
			in.logEvent(app.SourceCell, failure)
			return failure
		}
	}

	return ""
}

// runHook runs a hook to its end, or ends it when ctx is done. What it starts in the background keeps running.
func (in *instance) runHook(ctx context.Context, name string, h app.Hook, start hookStarter) error {
	r := sessions.ForHook(h)
	p, err := start(cells.Command{Args: r.Command, Env: r.Env, User: r.User, Dir: r.Dir})
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { p.Close() })()
	p.Stdin().Close() // fails if it has ended
	last := make(chan string, 1)
	go func() { // as long as processes in the background write
		defer p.Close() // what is left goes with the container
		var stdout string
		var reading sync.WaitGroup
		reading.Go(func() { stdout = in.logHookOutput(name, p.Stdout()) })
		stderr := in.logHookOutput(name, p.Stderr())
		reading.Wait()
		last <- cmp.Or(stderr, stdout)
		_, _ = p.Wait() // it may only have closed its output
	}()

	code, err := p.Wait()
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		return err
	}

	said := ""
	select {
	case said = <-last:
	case <-time.After(hookOutputTimeout):
	}

	if code != 0 {
		return fmt.Errorf("exit code %d: %s", code, cmp.Or(said, "no output"))
	}
	return nil
}

// logHookOutput copies the first lines of r to the log, and returns the last line with text.
func (in *instance) logHookOutput(name string, r io.Reader) (last string) {
	lines := bufio.NewReader(r)
	for n := 0; ; n++ {
		line, _, err := lines.ReadLine()
		if err != nil {
			if n > maxHookLines {
				in.logEvent(app.SourceCell, fmt.Sprintf("%s: %d more lines were dropped", name, n-maxHookLines))
			}
			return last
		}

		last = cmp.Or(health.LastLine(string(line)), last)
		if n < maxHookLines {
			in.logEvent(app.SourceCell, name+": "+string(line)) // see app.LogLine.HookOutput
		}
	}
}
