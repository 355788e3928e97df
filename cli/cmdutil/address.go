package cmdutil

import (
	"context"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"lattice/api/client"
)

// GreetingTimeout is how long a brain that isn't a target yet has for its first answer.
const GreetingTimeout = 5 * time.Second

// usualAPIPort is where a brain listens by default.
const usualAPIPort = "7443"

// possibleURLs returns what an address may mean, the likeliest first. Without a port, that is a brain's own port or a proxy's.
func possibleURLs(address string) ([]string, error) {
	base, err := ParseTargetURL(address)
	if err != nil {
		return nil, err
	}

	u, _ := url.Parse(base) // ParseTargetURL has parsed it
	direct := "https://" + net.JoinHostPort(u.Hostname(), usualAPIPort)
	switch {
	case u.Port() != "":
		return []string{base}, nil
	case strings.Contains(address, "://"):
		return []string{base, direct}, nil
	}
	return []string{direct, base}, nil
}

// FindBrain is ParseTargetURL for an address that may lack the port. It prefers the URL of a saved target, and then one at which a brain
// answers. That brain isn't verified yet.
func (ts targetConfig) FindBrain(ctx context.Context, address string) (string, error) {
	urls, err := possibleURLs(address)
	if err != nil {
		return "", err
	}

	isSaved := func(url string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(ts.Targets)), func(t Target) bool { return t.URL == url })
	}
	answers := func(url string) bool {
		_, err := client.Greet(ctx, url, GreetingTimeout)
		return err == nil
	}

	i := slices.IndexFunc(urls, isSaved)
	if i < 0 && len(urls) > 1 {
		i = slices.IndexFunc(urls, answers)
	}
	return urls[max(i, 0)], nil
}
