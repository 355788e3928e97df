package fork

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

func TestRenewal(t *testing.T) {
	const secret = "0123456789"
	for about, c := range map[string]struct {
		variables, ofApp, values string // $ stands for the secret
		generator, share         string
		noData                   bool
		want                     string // the fork's secret, empty for the parent's, or "stops"
	}{
		"a password":             {variables: "DB_PASSWORD=$ | URL=db://$@db", want: "new"},
		"only part of a value":   {variables: "URL=db://$@db", want: "new"},
		"changed since":          {variables: "DB_PASSWORD=mine"},
		"shared":                 {variables: "DB_PASSWORD=$ | URL=db://$@db", share: "DB_PASSWORD"},
		"chosen for forks":       {variables: "WORD=$ | URL=db://$@db", values: "WORD=chosen", want: "chosen"},
		"the name of a bucket":   {variables: "S3_BUCKET=$ | URL=s3://$"},
		"a secret with a suffix": {variables: "PASSWORD_DB=$", want: "new"},
		"an ID":                  {variables: "INSTANCE=$", generator: "uuid"},
		"a hash as a token":      {variables: "API_TOKEN=$", generator: "hash:10", want: "new"},
		"encrypts data":          {variables: "ENCRYPTION_KEY=$", want: "stops"},
		"encrypts it in the app": {variables: "KEY=$", ofApp: "N8N_ENCRYPTION_KEY=$", want: "stops"},
		"encrypts no data":       {variables: "ENCRYPTION_KEY=$", noData: true, want: "new"},
		"encrypts, and shared":   {variables: "APP_KEY=base64:$", share: "APP_KEY"},
		"encrypts, and replaced": {variables: "APP_KEY=base64:$", values: "APP_KEY=other"},
	} {
		env := func(text string) map[string]string { return variablesIn(strings.ReplaceAll(text, "$", secret)) }
		if c.generator == "" {
			c.generator = "password:10"
		}
		own, renewed, err := Renewal{
			Parent:    app.Project{Name: "shop", Forks: app.ForkSettings{Share: strings.Fields(c.share)}},
			Variables: env(c.variables),
			Generated: []app.GeneratedSecret{{Generator: c.generator, Value: secret}},
			Apps:      []app.App{{Spec: app.Spec{Env: env(c.ofApp)}}},
			Values:    env(c.values),
			HasData:   !c.noData,
			Generate:  func(app.GeneratedSecret) (string, error) { return "new", nil },
		}.Credentials()

		got := own[secret]
		if errors.Is(err, app.ErrConflict) && !strings.Contains(err.Error(), secret) {
			got = "stops"
		}
		if got != c.want || (len(renewed) == 1) != (c.want == "new") {
			t.Errorf("%s: got %q, %q and %v, want %q", about, got, renewed, err, c.want)
		}
	}
}

func TestRenewedTokensAreSignedWithTheForksKey(t *testing.T) {
	own, _, err := Renewal{
		Variables: map[string]string{"ANON_KEY": "old-token", "JWT_SECRET": "old-secret"},
		Generated: []app.GeneratedSecret{
			{Generator: app.TokenGenerator, Value: "old-token", Key: "old-secret"}, {Generator: "password", Value: "old-secret"},
		},
		Generate: func(s app.GeneratedSecret) (string, error) { return fmt.Sprintf("new(%s)", s.Key), nil },
	}.Credentials()
	if own["old-token"] != "new(new())" {
		t.Errorf("got %v and %v", own, err)
	}
}

func TestCheckShared(t *testing.T) {
	variables := map[string]string{"KEY": "1"}
	err := CheckShared("shop", variables, []string{"KEY", "OTHER=hush"})
	if !errors.Is(err, app.ErrInvalid) || strings.Contains(err.Error(), "hush") || CheckShared("shop", variables, []string{"KEY"}) != nil {
		t.Errorf("got %v", err)
	}
}
