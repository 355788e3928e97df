package config_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/pflag"

	"lattice/auth"
	"lattice/node/config"
)

func TestWhenABrainJoins(t *testing.T) {
	const secret = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
	forCell := write(t, "cell", auth.Token{Secret: secret}.Reveal())
	forBrain := write(t, "brain", auth.Token{Secret: "forbrain" + secret}.Reveal())

	joined := t.TempDir()
	if err := os.Mkdir(filepath.Join(joined, "brain"), 0o700); err != nil {
		t.Fatal(err)
	}

	t.Setenv("LATTICE_TOKEN", "of a client")
	for _, tt := range []struct {
		what, file  string
		args        []string
		joins, fail bool
	}{
		{what: "only a token in the environment"},
		{what: "flags", args: []string{"--join", "b", "--token-file", forBrain}, joins: true},
		{what: "a file from install", file: "join: b\ntoken-file: " + forBrain, joins: true},
		{what: "the file of the cells", file: "join: b\ntoken-file: " + forCell},
		{what: "the same, without their token", file: "join: b\ntoken-file: /missing"},
		{what: "a missing token", args: []string{"--join", "b", "--token-file", "/missing"}, fail: true},
		{what: "the same after joining", args: []string{"--join", "b", "--token-file", "/missing", "--data-dir", joined}, joins: true},
		{what: "no address", args: []string{"--token-file", forBrain}, fail: true},
	} {
		fs := pflag.NewFlagSet("", pflag.ContinueOnError)
		config.AddBrainFlags(fs)
		if err := fs.Parse(append([]string{"--data-dir", t.TempDir()}, tt.args...)); err != nil {
			t.Fatal(err)
		}
		got, err := config.Brain(fs, write(t, "lattice.yaml", tt.file))
		if (err != nil) != tt.fail || (err == nil && (got.Join == "b:7443") != tt.joins) {
			t.Errorf("%s: got the address %q and %v", tt.what, got.Join, err)
		}
	}
}
