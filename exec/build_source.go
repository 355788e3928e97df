package exec

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/backoff"
)

// UploadSource sends the configuration and the source of a build to the builder in the build's container.
func (b *Broker) UploadSource(ctx context.Context, target app.Instance, order app.BuilderConfig, source io.Reader) error {
	link, err := b.dialBuilder(ctx, target)
	if err != nil {
		return fmt.Errorf("connect to the build %s: %w", target.App, err)
	}
	defer link.Abort()

	head, err := json.Marshal(order)
	if err != nil {
		return err
	}
	return upload(link, io.MultiReader(bytes.NewReader(append(head, '\n')), source))
}

const (
	builderDialTimeout = 20 * time.Second // how long the builder may take to listen after its start
	builderDialRetry   = 10 * time.Millisecond
)

// dialBuilder connects to the builder in the container.
func (b *Broker) dialBuilder(ctx context.Context, target app.Instance) (sessions.Conn, error) {
	order := sessions.Spec{
		Actor:    app.ActorFromContext(ctx),
		Target:   target,
		NoEvents: true,
		Request:  sessions.Request{Kind: sessions.KindDial, Host: "127.0.0.1", Port: app.BuildPort},
	}
	for late := time.Now().Add(builderDialTimeout); ; {
		link, err := b.Open(ctx, ctx, order)
		if err != nil {
			return nil, err
		}
		if _, err = sessions.WaitOpened(link); err == nil {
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

// upload sends all of r, and returns an error if the other side doesn't confirm receipt.
func upload(link sessions.Conn, r io.Reader) error {
	sent := make(chan error, 1)
	go func() {
		err := sessions.SendStream(link, sessions.ChanStdin, r)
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
func readReply(link sessions.Conn) (string, error) {
	var said []byte
	for len(said) < sessions.MaxFrame {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
			return "", err
		case ch == sessions.ChanEnd:
			return strings.TrimSpace(string(said)), nil
		case ch == sessions.ChanStdout:
			said = append(said, data...)
			if text, ok := strings.CutSuffix(string(said), "\n"); ok && !strings.Contains(text, "\n") {
				return text, nil
			}
		}
	}

	return strings.TrimSpace(string(said)), nil
}
