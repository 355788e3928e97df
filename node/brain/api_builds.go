package brain

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/registry"
)

// buildsAPI implements api.Builds.
type buildsAPI struct{ b *brain }

func (s buildsAPI) MaxSourceBytes() int64 { return int64(s.b.cfg.MaxBuildSourceMB) << 20 }

func (s buildsAPI) CreateBuild(ctx context.Context, r app.BuildRequest) (app.Task, error) {
	if _, err := registry.LocalRepo(r.Image); err != nil {
		return app.Task{}, err
	}
	t := r.Task().WithDefaults()
	if err := t.Validate(); err != nil {
		return t, err
	}
	return tasksAPI{s.b.sched, s.b}.CreateTask(ctx, t)
}

// SendSource sends the build context to the builder in the container of a
// build.
func (s buildsAPI) UploadSource(ctx context.Context, name string, source io.Reader) error {
	target, order, err := s.waitForContainer(ctx, name)
	if err != nil {
		return err
	}
	link, err := s.dial(ctx, target)
	if err != nil {
		return fmt.Errorf("connect to the build %s: %w", name, err)
	}
	defer link.Abort()
	head, err := json.Marshal(order)
	if err != nil {
		return err
	}
	return upload(link, io.MultiReader(bytes.NewReader(append(head, '\n')), source))
}

// waitForContainer waits until the container of the build runs.
func (s buildsAPI) waitForContainer(ctx context.Context, name string) (app.Instance, app.BuilderConfig, error) {
	for {
		changed := s.b.sched.Changed()
		t, err := s.b.sched.Task(name)
		switch {
		case err != nil:
			return app.Instance{}, app.BuilderConfig{}, err
		case t.Build == nil:
			return app.Instance{}, app.BuilderConfig{}, fmt.Errorf("build %s: %w", name, app.ErrNotFound)
		case t.State == app.Completed:
			return app.Instance{}, app.BuilderConfig{}, fmt.Errorf("the build %s has already ended: %s: %w", name, t.Reason, app.ErrConflict)
		}
		target, err := execAPI{s.b.broker, s.b}.FindTask(name)
		if err == nil {
			order := app.BuilderConfig{Build: *t.Build, Token: s.b.buildToken(t), MemoryMB: t.App.MemoryMB, DiskMB: t.App.DiskMB}
			_, order.Project = app.SplitName(name)
			return target, order, nil
		}
		if !errors.Is(err, app.ErrConflict) {
			return app.Instance{}, app.BuilderConfig{}, err
		}
		select {
		case <-ctx.Done():
			return app.Instance{}, app.BuilderConfig{}, ctx.Err()
		case <-changed:
		}
	}
}

const (
	builderDialTimeout = 20 * time.Second // how long the builder may take to listen after its start
	builderDialRetry   = 50 * time.Millisecond
)

// dial connects to the builder in the container.
func (s buildsAPI) dial(ctx context.Context, target app.Instance) (app.SessionConn, error) {
	order := app.SessionSpec{
		Actor: app.ActorFromContext(ctx), Target: target, NoEvents: true,
		Request: app.SessionRequest{Kind: app.SessionDial, Host: "127.0.0.1", Port: app.BuildPort},
	}
	for late := time.Now().Add(builderDialTimeout); ; {
		link, err := execAPI{s.b.broker, s.b}.Open(ctx, ctx, order)
		if err != nil {
			return nil, err
		}
		if _, err = app.WaitSessionOpened(link); err == nil {
			return link, nil
		}
		link.Abort()
		if time.Now().After(late) {
			return nil, err
		}
		if !backoff.Sleep(ctx, builderDialRetry) {
			return nil, ctx.Err()
		}
	}
}

// upload sends all of r. It returns an error if the other side doesn't confirm
// it.
func upload(link app.SessionConn, r io.Reader) error {
	sent := make(chan error, 1)
	go func() {
		err := app.SendStream(link, app.ChanStdin, r)
		if err != nil {
			link.Abort()
		}
		sent <- err
	}()
	answer, err := readReply(link)
	if err != nil || answer != "ok" {
		link.Abort() // also ends the goroutine that sends
	}
	if sendErr := <-sent; sendErr != nil && answer == "" {
		return sendErr // while reading r or sending it
	}
	switch {
	case answer == "ok":
		return nil
	case answer != "":
		return app.Invalid("%s", answer)
	case err != nil:
		return fmt.Errorf("the build ended before the upload was complete: %w", err)
	}
	return errors.New("the build ended before the upload was complete")
}

// readReply returns the one line that the other side sends.
func readReply(link app.SessionConn) (string, error) {
	var said []byte
	for len(said) < app.MaxFrame {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
			return "", err
		case ch == app.ChanEnd:
			return strings.TrimSpace(string(said)), nil
		case ch == app.ChanStdout:
			said = append(said, data...)
			if text, ok := strings.CutSuffix(string(said), "\n"); ok && !strings.Contains(text, "\n") {
				return text, nil
			}
		}
	}
	return strings.TrimSpace(string(said)), nil
}

// buildToken returns a token with which one attempt of a build can use the
// registry. It is valid until the build ends.
func (b *brain) buildToken(t app.Task) string {
	attempt := ""
	if last := t.CurrentAttempt(); last != nil {
		attempt = last.ID
	}
	mac := hmac.New(sha256.New, []byte("lattice build "+string(b.secrets.Admin())))
	fmt.Fprintf(mac, "%s %s", t.Name, attempt)
	return t.Name + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// buildByToken returns the running build that a token belongs to.
func (b *brain) buildByToken(token string) (app.Task, error) {
	name := token[:max(0, strings.LastIndexByte(token, '.'))]
	t, err := b.sched.Task(name)
	if err != nil || t.Build == nil || t.State == app.Completed || !hmac.Equal([]byte(token), []byte(b.buildToken(t))) {
		return t, app.Unauthorized("this is not the token of a running build")
	}
	return t, nil
}

var _ server.Builds = buildsAPI{}
