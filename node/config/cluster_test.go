package config_test

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"lattice/node/config"
)

func brainWith(t *testing.T, options map[string]string) config.BrainConfig {
	t.Helper()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddBrainFlags(flags)

	args := []string{"--data-dir=/nowhere", "--advertise=10.0.0.1", "--http=:81"}
	for key, value := range options {
		args = append(args, "--"+key+"="+value)
	}

	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}

	b, err := config.Brain(flags, "")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// An inherited option has the effect of one that was given, and without it the default applies.
func TestClusterOptions(t *testing.T) {
	options := map[string]string{
		"domain": "Apps.lab", "certificate-life": "1h", "renew-expired": "false", "placement": "pack", "max-starts": "3",
		"overcommit": "true", "proxies": "cloudflare,10.0.0.5",
		"max-starts-per-cell": "2", "rebalance": "true", "cloudfoundry": "false", "cf-builder": "b", "cf-run-image": "r", "receptor": "true",
		"max-build-source-mb": "5", "log-retention": "2h", "log-app-mb": "6", "log-total-mb": "7000000", "volume-backups": "s3://b/p",
		"s3-endpoint": "https://s3.lab", "s3-credentials": "/c", "acme-url": "https://acme.lab", "acme-email": "a@lab", "acme-ca": "/ca",
		"tcp-ports": "100-200", "sftp-key": "/k", "sftp-known-hosts": "/h",
		"acme-dns": "rfc2136://ns.lab:53", "acme-dns-credentials": "/t", "acme-dns-resolver": "1.1.1.1",
	}

	with, without := brainWith(t, options), brainWith(t, nil)
	if got := with.ClusterOptions(); !maps.Equal(got, options) || len(without.ClusterOptions()) > 0 {
		t.Errorf("got %v and %v", got, without.ClusterOptions())
	}

	for _, pair := range [][2]config.BrainConfig{{without, with}, {with, without}} {
		got, err := pair[0].WithClusterOptions(pair[1].ClusterOptions())
		got.Settings = pair[1].Settings
		if err != nil || !reflect.DeepEqual(got, pair[1]) {
			t.Errorf("got %+v, %v\nwant %+v", got, err, pair[1])
		}
	}

	got, err := without.WithClusterOptions(map[string]string{"placement": "newer", "newer": "1", "http": ":82", "domain": "lab"})
	if err == nil || !strings.Contains(err.Error(), "placement") || got.Domain != "lab" || got.Router.HTTP != ":81" {
		t.Errorf("with the options of a newer version: got %+v, %v", got, err)
	}
}
