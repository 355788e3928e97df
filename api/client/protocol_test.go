package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"lattice/api"
	"lattice/app"
)

// A versionedBrain stands for another release. It records the requests, and answers all but Info with refusal, or else with null.
type versionedBrain struct {
	refusal error

	mu       sync.Mutex
	protocol app.PeerProtocol
	infos    int
	others   []string // with their queries and bodies
}

func (b *versionedBrain) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.protocol >= api.Protocol8 {
		w.Header().Set(api.ProtocolHeader, fmt.Sprint(b.protocol))
	}
	if r.URL.Path == api.GetInfo.Pattern {
		b.infos++
		_ = json.NewEncoder(w).Encode(api.Info{Protocol: b.protocol})
		return
	}

	b.others = append(b.others, r.URL.RequestURI()+" "+string(body))
	if b.refusal != nil {
		w.WriteHeader(api.StatusCode(b.refusal))
		_ = json.NewEncoder(w).Encode(api.NewErrorBody(b.refusal))
		return
	}
	fmt.Fprint(w, "null")
}

// RoundTrip implements http.RoundTripper.
func (b *versionedBrain) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	b.ServeHTTP(w, httptest.NewRequest(r.Method, r.URL.String(), r.Body))
	return w.Result(), nil
}

func (b *versionedBrain) client(t *testing.T) *Client {
	c, err := New(Config{URL: "brain", Transport: b, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

type request func(context.Context, *Client) error

func errorOf[T any](_ T, err error) error { return err }

func deploying(r api.DeployUpload) request {
	return func(ctx context.Context, c *Client) error {
		return errorOf(c.UploadDeploy(ctx, r, func(io.Writer) error { return nil }))
	}
}

func TestOldBrainsAreRecognized(t *testing.T) {
	const (
		unsupported = app.OldestProtocol - 1
		oldest      = app.OldestProtocol
		current     = app.CurrentProtocol
	)
	read := func(ctx context.Context, c *Client) error { return errorOf(c.Apps(ctx)) }
	change := func(ctx context.Context, c *Client) error { return c.RemoveUser(ctx, "ann") }
	purge := func(ctx context.Context, c *Client) error { return c.PurgeVolume(ctx, "id") }
	bind := func(ctx context.Context, c *Client) error {
		return errorOf(c.ChangeSettings(ctx, api.Settings{"bind": "0.0.0.0"}))
	}
	dryRun := func(ctx context.Context, c *Client) error {
		return errorOf(c.DryRunChangeProject(ctx, "shop", api.ProjectChange{}))
	}
	selecting := deploying(api.DeployUpload{Select: app.SelectionChange{Path: new("web")}})

	for name, tt := range map[string]struct {
		protocol         app.PeerProtocol
		refusal          error
		request          request
		isTooOld, isSent bool
	}{
		"no number, a change":       {0, nil, change, true, false},
		"unsupported, a change":     {unsupported, nil, change, true, false},
		"unsupported, a read":       {unsupported, nil, read, true, true},
		"unsupported, unknown path": {unsupported, app.ErrNotFound, read, true, true},
		"oldest, a read":            {oldest, nil, read, false, true},
		"oldest, a change":          {oldest, nil, change, false, true},
		"oldest, no such user":      {oldest, app.ErrNotFound, change, false, true},
		"oldest, an invalid change": {oldest, app.ErrInvalid, change, false, true},
		"oldest, an unknown field":  {oldest, api.ErrMalformed, change, true, true},
		"oldest, an unknown method": {oldest, api.ErrMethodNotAllowed, change, true, true},
		"oldest, a plain deploy":    {oldest, nil, deploying(api.DeployUpload{}), false, true},
		"oldest, chosen files":      {oldest, nil, selecting, true, false},
		"oldest, data to leave":     {oldest, nil, deploying(api.DeployUpload{LeaveData: []string{"data"}}), true, false},
		"oldest, an ignored .env":   {oldest, nil, deploying(api.DeployUpload{IgnoredEnv: []string{"KEY"}}), true, false},
		"oldest, a purge":           {oldest, nil, purge, true, false},
		"oldest, a new setting":     {oldest, nil, bind, true, false},
		"oldest, a new dry run":     {oldest, nil, dryRun, true, false},
		"current, chosen files":     {current, nil, selecting, false, true},
		"current, malformed":        {current, api.ErrMalformed, change, false, true},
		"newer, a purge":            {current + 1, nil, purge, false, true},
	} {
		b := &versionedBrain{protocol: tt.protocol, refusal: tt.refusal}
		err := tt.request(t.Context(), b.client(t))

		if errors.Is(err, api.ErrOldBrain) != tt.isTooOld || (!tt.isTooOld && !errors.Is(err, tt.refusal)) {
			t.Errorf("%s: got %v", name, err)
		}
		if (len(b.others) > 0) != tt.isSent {
			t.Errorf("%s: the brain got %q", name, b.others)
		}
	}
}

func TestProtocolIsOnlyAskedForIfItIsUnknown(t *testing.T) {
	for protocol, want := range map[app.PeerProtocol]int{app.OldestProtocol: 1, app.CurrentProtocol: 0} {
		b := &versionedBrain{protocol: protocol}
		c := b.client(t)
		err := errors.Join(errorOf(c.Apps(t.Context())), c.RemoveUser(t.Context(), "ann"), errorOf(c.Apps(t.Context())))
		if err != nil || b.infos != want {
			t.Errorf("protocol %d: got %v after %d questions, want %d", protocol, err, b.infos, want)
		}
	}
}

func TestUpgradeOfTheBrainIsNoticed(t *testing.T) {
	b := &versionedBrain{protocol: app.OldestProtocol}
	c := b.client(t)
	if err := c.PurgeVolume(t.Context(), "id"); !errors.Is(err, api.ErrOldBrain) {
		t.Fatalf("before the upgrade: %v", err)
	}

	b.protocol = app.CurrentProtocol
	if err := c.PurgeVolume(t.Context(), "id"); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}

func TestCheckoutKeepsNoDeployFromAnOlderBrain(t *testing.T) {
	checkout := app.Checkout{Commit: "c0ffee", CommitTime: 5, Origin: "shop", Path: "web"}
	for protocol, getsAll := range map[app.PeerProtocol]bool{app.OldestProtocol: false, app.CurrentProtocol: true} {
		b := &versionedBrain{protocol: protocol}
		c := b.client(t)
		uploadErr := deploying(api.DeployUpload{Checkout: checkout})(t.Context(), c)
		if err := errors.Join(uploadErr, errorOf(c.BeginRelease(t.Context(), app.ReleaseRequest{Checkout: checkout}))); err != nil {
			t.Fatalf("protocol %d: %v", protocol, err)
		}

		isWrong := func(sent string) bool {
			return !strings.Contains(sent, "c0ffee") || strings.Contains(sent, "commit_time") != getsAll
		}
		if len(b.others) != 2 || slices.ContainsFunc(b.others, isWrong) {
			t.Errorf("protocol %d: the brain got %q", protocol, b.others)
		}
	}
}
