package config

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"lattice/app"
)

// clusterOptions returns the options that all brains of a cluster share, by key. Each function copies the fields that
// the option sets. All other options describe a single machine.
func clusterOptions() map[string]func(to, from *BrainConfig) {
	return map[string]func(to, from *BrainConfig){
		"domain":              func(to, from *BrainConfig) { to.Domain = from.Domain },
		"dashboard-host":      func(to, from *BrainConfig) { to.DashboardHost = from.DashboardHost },
		"api-allow":           func(to, from *BrainConfig) { to.APIAllow = from.APIAllow },
		"proxies":             func(to, from *BrainConfig) { to.Proxies = from.Proxies },
		"certificate-life":    func(to, from *BrainConfig) { to.CertificateLife = from.CertificateLife },
		"renew-expired":       func(to, from *BrainConfig) { to.RenewExpired = from.RenewExpired },
		"placement":           func(to, from *BrainConfig) { to.Pack = from.Pack },
		"max-starts":          func(to, from *BrainConfig) { to.MaxStarts = from.MaxStarts },
		"max-starts-per-cell": func(to, from *BrainConfig) { to.MaxStartsPerCell = from.MaxStartsPerCell },
		"rebalance":           func(to, from *BrainConfig) { to.Rebalance = from.Rebalance },
		"overcommit":          func(to, from *BrainConfig) { to.Overcommit = from.Overcommit },
		"cloudfoundry":        func(to, from *BrainConfig) { to.CloudFoundry = from.CloudFoundry },
		"cf-builder":          func(to, from *BrainConfig) { to.CFBuilder = from.CFBuilder },
		"cf-run-image":        func(to, from *BrainConfig) { to.CFRunImage = from.CFRunImage },
		"receptor":            func(to, from *BrainConfig) { to.Receptor = from.Receptor },
		"max-build-source-mb": func(to, from *BrainConfig) { to.MaxBuildSourceMB = from.MaxBuildSourceMB },
		"log-retention":       func(to, from *BrainConfig) { to.LogRetention = from.LogRetention },
		"log-app-mb":          func(to, from *BrainConfig) { to.LogAppMB = from.LogAppMB },
		"log-total-mb":        func(to, from *BrainConfig) { to.LogTotalMB = from.LogTotalMB },
		"volume-backups":      func(to, from *BrainConfig) { to.VolumeBackups = from.VolumeBackups },
		"s3-endpoint":         func(to, from *BrainConfig) { to.S3Endpoint = from.S3Endpoint },
		"s3-credentials":      func(to, from *BrainConfig) { to.S3Credentials = from.S3Credentials },
		"sftp-key":            func(to, from *BrainConfig) { to.SFTPKey = from.SFTPKey },
		"sftp-known-hosts":    func(to, from *BrainConfig) { to.SFTPKnownHosts = from.SFTPKnownHosts },
		"acme-url":            func(to, from *BrainConfig) { to.Router.ACMEURL = from.Router.ACMEURL },
		"acme-email":          func(to, from *BrainConfig) { to.Router.ACMEEmail = from.Router.ACMEEmail },
		"acme-ca":             func(to, from *BrainConfig) { to.Router.ACMERoots = from.Router.ACMERoots },
		"acme-dns":            func(to, from *BrainConfig) { to.Router.ACMEDNS = from.Router.ACMEDNS },
		"acme-dns-resolver":   func(to, from *BrainConfig) { to.Router.ACMEDNSResolver = from.Router.ACMEDNSResolver },
		"acme-dns-credentials": func(to, from *BrainConfig) {
			to.Router.ACMEDNSCredentials = from.Router.ACMEDNSCredentials
		},
		"tcp-ports": func(to, from *BrainConfig) {
			to.Router.FirstTCPPort = from.Router.FirstTCPPort
			to.Router.LastTCPPort = from.Router.LastTCPPort
		},
	}
}

// ClusterOptions returns the options of the whole cluster that the user has set on this brain, by key.
func (b BrainConfig) ClusterOptions() map[string]string {
	shared := clusterOptions()
	given := map[string]string{}
	for _, s := range b.Settings {
		if shared[s.Key] != nil && s.Explicit() {
			given[s.Key] = s.Value
		}
	}
	return given
}

// WithClusterOptions returns b as if values, and no other options of the whole cluster, had been set. Unknown keys are
// ignored. An option with an invalid value keeps the setting from b, and is named in the error.
func (b BrainConfig) WithClusterOptions(values map[string]string) (BrainConfig, error) {
	own := b.ClusterOptions()
	if maps.Equal(own, values) {
		return b, nil
	}

	var differing []string
	for key := range clusterOptions() {
		value, isSet := values[key]
		if ownValue, isOwn := own[key]; isSet != isOwn || value != ownValue {
			differing = append(differing, key)
		}
	}
	return b.withOptions(values, differing)
}

// withOptions returns b with the options of the cluster that keys names set to values, or to their defaults.
func (b BrainConfig) withOptions(values map[string]string, keys []string) (BrainConfig, error) {
	var errs []error
	for _, key := range keys {
		value, isSet := values[key]
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		AddBrainFlags(flags)
		r := &reader{v: viper.New(), flags: flags, role: roleBrain, values: map[string]string{}, detectedKeys: map[string]bool{}}
		err := r.v.BindPFlags(flags)
		r.v.Set("acme-url", values["acme-url"]) // the other ACME options are invalid without it
		if isSet {
			err = errors.Join(err, flags.Set(key, value))
		}

		from := r.brain(Common{DataDir: b.DataDir})
		if err = errors.Join(append(r.errs, err)...); err != nil {
			errs = append(errs, err)
			continue
		}
		clusterOptions()[key](&b, &from)
	}

	return b, errors.Join(errs...)
}

// Dashboard returns the host name under which the API's port has a certificate from a file or from ACME.
func (b BrainConfig) Dashboard() string { return cmp.Or(b.DashboardHost, "dashboard."+b.Domain) }

// LiveOptions returns the options that can be changed while the cluster runs, by key.
func (b BrainConfig) LiveOptions() map[string]string {
	var allowed []string
	for _, network := range b.APIAllow {
		allowed = append(allowed, network.String())
	}

	r := b.Router
	return map[string]string{
		"api-allow": strings.Join(allowed, ","),
		"proxies":   b.Proxies.String(),
		"domain":    b.Domain, "dashboard-host": b.Dashboard(), "acme-url": r.ACMEURL, "acme-email": r.ACMEEmail, "acme-ca": r.ACMERoots,
		"acme-dns": r.ACMEDNS, "acme-dns-credentials": r.ACMEDNSCredentials, "acme-dns-resolver": r.ACMEDNSResolver,
	}
}

// ChangeLiveOptions returns b with the cluster's options after some of LiveOptions have changed, and the changes to store. An empty
// value restores the default, and without acme-url the other ACME options end, too. The error is an ErrInvalid.
func (b BrainConfig) ChangeLiveOptions(inForce, asked map[string]string) (_ BrainConfig, changes map[string]string, err error) {
	live := slices.Sorted(maps.Keys(b.LiveOptions()))
	changes = map[string]string{}
	if url, given := asked["acme-url"]; given && url == "" {
		for _, key := range live {
			if strings.HasPrefix(key, "acme-") {
				changes[key] = ""
			}
		}
	}
	maps.Copy(changes, asked)

	next := map[string]string{}
	maps.Copy(next, inForce)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(key, value string) bool { return value == "" && slices.Contains(live, key) })

	for key, value := range changes {
		isFile := key == "acme-ca" || key == "acme-dns-credentials"
		runsProgram := strings.HasPrefix(strings.TrimSpace(next["acme-dns"]), "exec:") && (key == "acme-dns" || key == "acme-dns-credentials")
		switch {
		case !slices.Contains(live, key):
			return b, nil, app.Invalid("%.40q can't be changed while the cluster runs: these can: %s", key, strings.Join(live, ", "))
		case value == inForce[key]:
		case runsProgram: // admins needn't be root on the brains
			return b, nil, app.Invalid("--acme-dns exec: runs a program as root, so it can only be set up on a brain's machine: " +
				"restart that brain with the options")
		case key == "acme-email" && value != "" && !strings.Contains(value, "@"):
			return b, nil, app.Invalid("--acme-email %.100q isn't an email address", value)
		case isFile && value != "" && !path.IsAbs(value):
			return b, nil, app.Invalid("--%s names a file on the brains: use its absolute path", key)
		}
	}

	b, err = b.withOptions(next, live)
	if err != nil {
		return b, nil, app.Invalid("%v", err)
	}
	return b, changes, nil
}
