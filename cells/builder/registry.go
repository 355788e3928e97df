package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/containerd/containerd/v2/core/remotes/docker"

	"lattice/app"
)

// registryHosts makes BuildKit use the cluster's registry for all images.
func registryHosts(token string) docker.RegistryHosts {
	var d net.Dialer
	via := &registryTransport{token, &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return d.DialContext(ctx, "unix", app.RegistrySocket)
		},
		MaxIdleConnsPerHost: 8,
	}}

	return func(host string) ([]docker.RegistryHost, error) {
		h := docker.RegistryHost{
			Client:       &http.Client{Transport: via},
			Scheme:       "http",
			Host:         "registry",
			Path:         "/v2",
			Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve,
		}
		if host == app.ClusterRegistryHost {
			h.Host = host // otherwise it would be addressed like a mirror
			h.Capabilities |= docker.HostCapabilityPush
		}
		return []docker.RegistryHost{h}, nil
	}
}

// registryTransport adds the build's token and converts image names for the
// cluster's registry.
type registryTransport struct {
	token string
	next  http.RoundTripper
}

func (t *registryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.token)
	q := r.URL.Query()
	if rest, own := strings.CutPrefix(r.URL.Path, "/v2/"+app.ClusterImagePrefix); own && q.Get("ns") == "docker.io" {
		q.Del("ns") // BuildKit mistakes cluster/NAME for an image on Docker Hub
		r.URL.Path = "/v2/" + rest
		r.URL.RawQuery = q.Encode()
	}

	resp, err := t.next.RoundTrip(r)
	if err != nil || !isErrorStatus(resp.StatusCode) {
		return resp, err
	}

	if r.Method == http.MethodHead { // HEAD responses have no body
		resp.Body.Close()
		again := r.Clone(r.Context())
		again.Method = http.MethodGet
		if resp, err = t.next.RoundTrip(again); err != nil {
			return nil, err
		}
	}
	defer resp.Body.Close()

	var reply struct {
		Errors []struct {
			Message string `json:"message"`
		} `json:"errors"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&reply); err != nil || len(reply.Errors) == 0 {
		return nil, fmt.Errorf("the cluster's registry responded with %s", resp.Status)
	}
	return nil, errors.New(reply.Errors[0].Message)
}

// isErrorStatus reports whether the response has an error message, which
// BuildKit would ignore.
func isErrorStatus(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status >= http.StatusInternalServerError
}
