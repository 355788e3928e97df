package cloudfoundry

import (
	"net"
	"strconv"
	"strings"
)

// apiVersion is the version of the cloud controller that this package emulates. Clients choose their requests by this
// version.
const apiVersion = "3.211.0"

// A rootBody tells clients where the parts of the platform are. Parts that Lattice doesn't have are null.
type rootBody struct {
	Links map[string]*rootLink `json:"links"`
}

type rootLink struct {
	Href string   `json:"href"`
	Meta rootMeta `json:"meta,omitzero"`
}

type rootMeta struct {
	Version     string `json:"version,omitempty"`
	Fingerprint string `json:"host_key_fingerprint,omitempty"`
	OAuthClient string `json:"oauth_client,omitempty"`
}

func (c *call) root() (any, error) {
	at := func(path string) *rootLink { return &rootLink{Href: c.url(path)} }
	var ssh *rootLink
	if c.cfg.SSH != nil {
		host := c.r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		ssh = &rootLink{
			net.JoinHostPort(host, strconv.Itoa(c.cfg.SSH.Port)),
			rootMeta{Fingerprint: strings.TrimPrefix(c.cfg.SSH.Fingerprint, "SHA256:"), OAuthClient: "ssh-proxy"},
		}
	}

	return rootBody{map[string]*rootLink{
		"self": at(""), "cloud_controller_v2": nil, "cloud_controller_v3": {c.url("/v3"), rootMeta{Version: apiVersion}},
		"network_policy_v0": nil, "network_policy_v1": at("/networking/v1/external"),
		"login": at("/uaa"), "uaa": at("/uaa"), "credhub": nil, "routing": at("/routing"), "logging": nil,
		"log_cache": at(""), "log_stream": nil, "app_ssh": ssh,
	}}, nil
}

func (c *call) rootV3() (any, error) {
	all := map[string]*rootLink{"self": {Href: c.url("/v3")}}
	for _, r := range routes() {
		if kind, ok := strings.CutPrefix(r.pattern, "GET /v3/"); ok && !strings.Contains(kind, "/") {
			all[kind] = &rootLink{Href: c.url("/v3/" + kind)}
		}
	}
	return rootBody{all}, nil
}

type infoBody struct {
	Name        string `json:"name"`
	Build       string `json:"build"`
	Description string `json:"description"`
	Version     int    `json:"version"`
	CLIVersion  struct {
		Minimum     string `json:"minimum"`
		Recommended string `json:"recommended"`
	} `json:"cli_version"`
	Custom        empty  `json:"custom"`
	BrokerVersion string `json:"osbapi_version"`
	RateLimits    struct {
		Enabled bool `json:"enabled"`
	} `json:"rate_limits"`
	Links links `json:"links"`
}

func (c *call) info() (any, error) {
	return infoBody{Name: "Lattice", BrokerVersion: "2.15", Links: links{"self": c.link("/v3/info"), "support": {}}}, nil
}
