package main

import (
	"bufio"
	"context"
	bin "encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"lattice/internal/backoff"
)

// visit gets an app's first page, or queries PostgreSQL, and returns how long that took.
func (m *machine) visit(ctx context.Context, t target) (time.Duration, error) {
	began := time.Now()
	var err error
	if t.url != "" {
		_, err = m.request(ctx, http.MethodGet, t.url, "")
	} else {
		err = m.query(ctx, t.tcp)
	}
	if err != nil {
		return 0, fmt.Errorf("visit %s: %w", t.name, err)
	}
	return time.Since(began), nil
}

// awaitAnswer visits an app until it answers.
func (m *machine) awaitAnswer(ctx context.Context, t target) error {
	for began := time.Now(); ; {
		if _, err := m.visit(ctx, t); err == nil || time.Since(began) > patience || !backoff.Sleep(ctx, 5*time.Millisecond) {
			return err
		}
	}
}

// request returns the body of an answer with status 200. It uses a new connection, on which net/http never tries again.
func (m *machine) request(ctx context.Context, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}

	c := http.Client{Timeout: patience, Transport: &http.Transport{DialContext: m.dialRouter, DisableKeepAlives: true}}
	res, err := c.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()

	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %.200q", method, url, res.Status, answer)
	}
	return string(answer), err
}

// query logs in to PostgreSQL, and reads a table.
func (m *machine) query(ctx context.Context, addr string) error {
	c, err := m.dialRouter(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	context.AfterFunc(ctx, func() { c.Close() })
	message := func(kind, body string) string {
		return kind + string(bin.BigEndian.AppendUint32(nil, uint32(4+len(body)))) + body
	}
	startup := message("", "\x00\x03\x00\x00user\x00postgres\x00\x00")
	query := message("Q", "select count(*) from visits\x00")
	if _, err := io.WriteString(c, startup+query+message("X", "")); err != nil {
		return err
	}

	for r := bufio.NewReader(c); ; {
		var head [5]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}

		body, err := io.ReadAll(io.LimitReader(r, int64(bin.BigEndian.Uint32(head[1:]))-4))
		switch {
		case err != nil || head[0] == 'C': // CommandComplete
			return err
		case head[0] == 'E':
			return fmt.Errorf("PostgreSQL says %q", body)
		}
	}
}

// dialRouter connects to the router at the port of addr.
func (m *machine) dialRouter(ctx context.Context, network, addr string) (net.Conn, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	return m.Dial(ctx, network, net.JoinHostPort("127.0.0.1", port))
}
