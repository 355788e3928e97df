package cmdutil

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"lattice/api"
	"lattice/api/client"
	"lattice/auth"
)

// Client returns a client for the current target, without connecting yet.
func Client() (*client.Client, error) {
	t, err := CurrentTarget()
	if err != nil {
		return nil, err
	}
	return Dial(t)
}

// Dial returns a client for t, without connecting yet. The client fails over between the cluster's brains.
func Dial(t Target) (*client.Client, error) {
	cfg := client.Config{URL: t.URL, Token: t.Token, CA: t.CA, WatchStreams: true}
	if t.CA == "" { // its certificate may only be valid for t.URL
		return client.New(trustToken(cfg, t.Token))
	}

	known := t.Brains()
	if len(known) > 0 {
		cfg.URL = known[0]
		cfg.Brains = append(known[1:], t.URL)
	}

	cfg.OnBrains = func(now []string) {
		if len(now) == 1 && now[0] == t.URL {
			now = nil
		}
		if !slices.Equal(now, known) {
			known = now
			t.rememberBrains(now)
		}
	}
	return client.New(cfg)
}

// trustToken lets a client without a CA verify the brain by the hash in a token or an invitation, if that has one.
func trustToken(cfg client.Config, token string) client.Config {
	if parsed, err := auth.ParseToken(token); err == nil {
		cfg.CAHash = hex.EncodeToString(parsed.CA[:])
		cfg.OrSystem = true
	}
	return cfg
}

// LearnCA sets t.CA to the CA of the brain at t.URL, if a token or an invitation has its hash. It leaves t alone if the token has no
// hash, or if a proxy with a certificate that the system trusts is in between. The token isn't sent.
func (t *Target) LearnCA(ctx context.Context, token string) error {
	var ca atomic.Pointer[string]
	cfg := trustToken(client.Config{URL: t.URL, OnCA: func(pem string) { ca.Store(&pem) }}, token)
	if cfg.CAHash == "" {
		return nil
	}

	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()

	err = c.Ping(ctx)
	if pem := ca.Load(); pem != nil {
		t.CA = *pem
		return nil
	}
	if errors.Is(err, api.ErrUntrusted) {
		return fmt.Errorf("the token or invitation isn't from this cluster: %w", err)
	}
	return err
}

// brainsPath returns the path of the file that lists the brains of t. The list is separate from the target file,
// because any command may learn of a change, and must not undo another command's concurrent write.
func (t Target) brainsPath() (string, error) {
	path, err := TargetPath()
	id := sha256.Sum256([]byte(t.URL + "\n" + t.CA))
	return filepath.Join(filepath.Dir(path), "brains-"+hex.EncodeToString(id[:8])), err
}

// Brains returns the URLs at which the brains of t were last seen, beginning with the URL that worked last. The result
// is nil if only t.URL is known.
func (t Target) Brains() (urls []string) {
	path, err := t.brainsPath()
	if err != nil {
		return nil
	}

	text, _ := ReadSmallFile(path) // without the file, the brains are learned again
	for line := range strings.FieldsSeq(text) {
		if url, err := ParseTargetURL(line); err == nil {
			urls = append(urls, url)
		}
	}
	return urls
}

// rememberBrains stores the result of Brains. If it can't, as in a read-only home directory, commands begin at t.URL.
func (t Target) rememberBrains(urls []string) {
	switch path, err := t.brainsPath(); {
	case err != nil:
	case len(urls) == 0:
		_ = os.Remove(path)
	default:
		_ = writeSecret(path, []byte(strings.Join(urls, "\n")+"\n"))
	}
}
