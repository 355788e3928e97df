package config_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"lattice/node/config"
)

func TestStartBinding(t *testing.T) {
	vpn := netip.MustParseAddr("100.64.0.5")
	chosen, closed := config.Binding{Address: vpn}, config.Binding{Address: config.LocalBinding.Address}
	for name, c := range map[string]struct {
		given netip.Addr
		saved config.Binding
		isNew bool
		need  string
		want  config.Binding
	}{
		"a new cluster":          {isNew: true, want: config.LocalBinding},
		"its second start":       {saved: config.LocalBinding, want: config.LocalBinding},
		"nothing was saved":      {want: config.OpenBinding},
		"a new one with a need":  {isNew: true, need: "a domain", want: config.OpenBinding},
		"it has been opened":     {saved: config.OpenBinding, want: config.OpenBinding},
		"an address":             {given: vpn, saved: config.OpenBinding, need: "a domain", want: chosen},
		"the address is kept":    {saved: chosen, need: "a domain", want: chosen},
		"closed on purpose":      {given: closed.Address, isNew: true, need: "a domain", want: closed},
		"and after a new start":  {saved: closed, need: "a domain", want: closed},
		"an older one is closed": {given: closed.Address, want: closed},
	} {
		if got := config.StartBinding(c.given, c.saved, c.isNew).OpenFor(c.need); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func upWith(t *testing.T, args string) (config.BrainConfig, error) {
	t.Helper()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddUpFlags(flags)
	if err := flags.Parse(append(strings.Fields(args), "--data-dir", t.TempDir())); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Up(flags, "")
	return cfg.Brain, err
}

func TestWhatNeedsTheNetwork(t *testing.T) {
	for args, want := range map[string]struct {
		need        string
		isLocalOnly bool
	}{
		"":                                {"", true},
		"--http :8080 --api :9443":        {"", true},
		"--http 127.0.0.1:8080":           {"", true},
		"--domain dev.localhost":          {"", true},
		"--advertise 127.0.0.1":           {"", true},
		"--http 192.0.2.7:80":             {"", false},
		"--api 0.0.0.0:7443":              {"", false},
		"--domain notlocalhost":           {"the domain notlocalhost", false},
		"--acme-url https://ca.example/d": {"ACME", false},
		"--floating-address 192.0.2.50":   {"a floating address", false},
		"--advertise 192.0.2.7":           {"--advertise", false},
	} {
		cfg, err := upWith(t, args)
		isLocalOnly := cfg.IsLocalOnly(config.LocalBinding.OpenFor(cfg.NetworkNeed()))
		if err != nil || cfg.NetworkNeed() != want.need || isLocalOnly != want.isLocalOnly {
			t.Errorf("%q: got %q, %v and %v, want %+v", args, cfg.NetworkNeed(), isLocalOnly, err, want)
		}
	}
}

func TestBindOption(t *testing.T) {
	for text, want := range map[string]string{"0.0.0.0": "0.0.0.0", "LocalHost": "127.0.0.1", "::ffff:10.0.0.1": "10.0.0.1", "::": "::"} {
		if cfg, err := upWith(t, "--bind "+text); err != nil || cfg.Bind.String() != want {
			t.Errorf("%s: got %v and %v, want %s", text, cfg.Bind, err, want)
		}
	}

	for _, args := range []string{"eth0", "0.0.0.0:80", "10.0.0.0/8", "224.0.0.1", "fe80::1%eth0", "127.0.0.1 --floating-address 192.0.2.50"} {
		if _, err := upWith(t, "--bind "+args); err == nil || !strings.Contains(err.Error(), "bind (flag --bind)") {
			t.Errorf("%s: got %v", args, err)
		}
	}
}
