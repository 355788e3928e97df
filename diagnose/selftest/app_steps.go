package selftest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
)

func createApp(ctx context.Context, t *testRun) error {
	_, err := t.brain.CreateApp(ctx, app.App{
		Name:  t.name,
		Spec:  app.Spec{Image: image, MemoryMB: 64, Env: map[string]string{"LATTICE_TEST": t.name}},
		Scale: app.Scale{Instances: 1},
	})
	if err != nil {
		return err
	}
	if _, err := t.waitRunning(ctx, 1); err != nil {
		return err
	}

	return t.waitFor(ctx, "wait for a response through "+t.Router, func() error {
		_, err := t.get(ctx, "/")
		return err
	})
}

func checkEnvironment(ctx context.Context, t *testRun) error {
	body, err := t.get(ctx, "/env")
	if err != nil {
		return err
	}

	for _, want := range []string{"LATTICE_TEST=" + t.name, "PORT="} {
		if !strings.Contains(body, want) {
			return fmt.Errorf("%s is missing", want)
		}
	}
	return nil
}

func checkLogs(ctx context.Context, t *testRun) error {
	if _, err := t.get(ctx, "/port"); err != nil {
		return err
	}

	found := map[string]bool{}
	seen := errors.New("seen")
	err := t.brain.Logs(ctx, t.name, api.LogOptions{Lines: -1, Follow: true}, func(l app.LogLine) error {
		if strings.Contains(l.Text, "/port") {
			found[l.Source] = true
		}
		if found[app.SourceApp] && found[app.SourceRouter] {
			return seen
		}
		return nil
	})
	if errors.Is(err, seen) {
		return nil
	}
	return fmt.Errorf("the log has only %d of the two lines about the request for /port: %w", len(found), err)
}

func scaleUp(ctx context.Context, t *testRun) error {
	if _, err := t.brain.Scale(ctx, t.name, 3); err != nil {
		return err
	}
	if _, err := t.waitRunning(ctx, 3); err != nil {
		return err
	}

	answered := map[string]bool{}
	return t.waitFor(ctx, "send requests until each instance has responded", func() error {
		index, err := t.get(ctx, "/index")
		if err != nil {
			return err
		}
		answered[index] = true
		if len(answered) < 3 {
			return fmt.Errorf("%d of 3 have responded", len(answered))
		}
		return nil
	})
}

// addTCPRoute adds a TCP route, whose port the brain picks, and sends a request
// through it.
func addTCPRoute(ctx context.Context, t *testRun) error {
	s, err := t.brain.App(ctx, t.name)
	if err != nil {
		return err
	}

	a := s.App
	a.PortRoutes = []app.PortRoute{{}}
	if a, err = t.brain.UpdateApp(ctx, a, app.RolloutOptions{}, false); err != nil {
		return err
	}

	host, _, err := net.SplitHostPort(t.Router)
	if err != nil {
		return err
	}

	port := strconv.Itoa(a.PortRoutes[0].ExternalPort)
	at := net.JoinHostPort(host, port)
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	return t.waitAtMost(ctx, tcpTimeout, "connect to "+at+" (does a firewall block port "+port+"?)", func() error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+"/index", nil)
		if err != nil {
			return err
		}

		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("it returned %d", resp.StatusCode)
		}
		return nil
	})
}

func crashInstance(ctx context.Context, t *testRun) error {
	before, err := t.brain.App(ctx, t.name)
	if err != nil {
		return err
	}
	if _, err := t.get(ctx, "/exit?code=7"); err != nil {
		return err
	}

	return t.waitFor(ctx, "wait for the restart", func() error {
		s, err := t.brain.App(ctx, t.name)
		if err != nil {
			return err
		}
		if countCrashes(s) <= countCrashes(before) {
			return errors.New("the crash was not counted")
		}
		_, err = t.waitRunning(ctx, len(before.Instances))
		return err
	})
}

func countCrashes(s app.Status) (n int) {
	for _, in := range s.Instances {
		n += in.Crashes
	}
	return n
}

func restartInstance(ctx context.Context, t *testRun) error {
	before, err := t.waitRunning(ctx, 3)
	if err != nil {
		return err
	}

	load := t.startLoad(ctx)
	defer load.stop()

	if _, err := t.brain.Restart(ctx, t.name, 0); err != nil {
		return err
	}

	err = t.waitFor(ctx, "wait for a new container of instance 0", func() error {
		s, err := t.waitRunning(ctx, 3)
		if err == nil && s.Instances[0].GUID == before.Instances[0].GUID {
			err = errors.New("it still has the old container")
		}
		return err
	})
	load.stop()
	return errors.Join(err, load.err())
}

func updateApp(ctx context.Context, t *testRun) error {
	s, err := t.brain.App(ctx, t.name)
	if err != nil {
		return err
	}

	a := s.App
	a.Env = map[string]string{"LATTICE_TEST": "updated"}
	return t.replaceUnderLoad(ctx, "updated", func() error {
		_, err := t.brain.UpdateApp(ctx, a, app.RolloutOptions{}, false)
		return err
	})
}

func rollBackApp(ctx context.Context, t *testRun) error {
	return t.replaceUnderLoad(ctx, t.name, func() error {
		_, err := t.brain.Rollback(ctx, t.name, 0)
		return err
	})
}

// replaceUnderLoad calls do, which replaces all instances, while requests are being
// sent. It fails if a request fails or if LATTICE_TEST does not have the given value
// afterwards.
func (t *testRun) replaceUnderLoad(ctx context.Context, value string, do func() error) error {
	load := t.startLoad(ctx)
	defer load.stop()

	if err := do(); err != nil {
		return err
	}

	_, err := t.waitRunning(ctx, 3)
	load.stop()
	if err := errors.Join(err, load.err()); err != nil {
		return err
	}

	body, err := t.get(ctx, "/env")
	if err == nil && !strings.Contains(body, "LATTICE_TEST="+value) {
		err = errors.New("the app has the environment of the other revision")
	}
	return err
}

func addRoute(ctx context.Context, t *testRun) error {
	s, err := t.brain.App(ctx, t.name)
	if err != nil {
		return err
	}

	a := s.App
	second := t.name + "-second"
	a.Routes = []app.Route{{Host: t.name}, {Host: second}}
	if _, err := t.brain.UpdateApp(ctx, a, app.RolloutOptions{}, false); err != nil {
		return err
	}

	return t.waitFor(ctx, "wait for a response from "+second, func() error {
		code, body, err := t.request(ctx, second, "/")
		if err == nil && code != http.StatusOK {
			err = fmt.Errorf("%d: %s", code, body)
		}
		return err
	})
}

func stopAndStart(ctx context.Context, t *testRun) error {
	before, err := t.waitRunning(ctx, 3)
	if err != nil {
		return err
	}
	if _, err := t.brain.SetStopped(ctx, t.name, true); err != nil {
		return err
	}
	if _, err := t.waitRunning(ctx, 0); err != nil {
		return err
	}
	if err := t.waitForStatus(ctx, http.StatusNotFound); err != nil {
		return err
	}
	if _, err := t.brain.SetStopped(ctx, t.name, false); err != nil {
		return err
	}

	after, err := t.waitRunning(ctx, 3)
	if err != nil {
		return err
	}

	for i, in := range after.Instances {
		if in.GUID == before.Instances[i].GUID {
			return fmt.Errorf("instance %d was not stopped", in.Index)
		}
	}
	return t.waitForStatus(ctx, http.StatusOK)
}

func removeApp(ctx context.Context, t *testRun) error {
	if err := t.brain.RemoveApp(ctx, t.name, false); err != nil {
		return err
	}
	return t.waitForStatus(ctx, http.StatusNotFound)
}

// waitForStatus waits until the router responds with an HTTP status.
func (t *testRun) waitForStatus(ctx context.Context, want int) error {
	return t.waitFor(ctx, fmt.Sprintf("wait for status %d", want), func() error {
		code, _, err := t.request(ctx, t.name, "/")
		if err == nil && code != want {
			err = fmt.Errorf("it returns %d", code)
		}
		return err
	})
}
