package compose_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"lattice/app"
	"lattice/apply/compose"
)

func TestBuildSecrets(t *testing.T) {
	dir := t.TempDir()
	p, err := compose.Load(t.Context(), nil, dir, []compose.File{{Name: "c.yaml", Content: []byte(`
services:
  web: {build: {context: ., dockerfile_inline: "FROM x", secrets: [npm.rc, {source: theirs, target: token}]}}
secrets:
  npm.rc: {file: .npmrc}
  theirs: {external: true, name: shared}
`)}}, nil)
	if err != nil || len(p.Unsupported) > 0 {
		t.Fatalf("got %+v, %v", p, err)
	}

	b := p.Specs[0].Build
	want := map[string]string{"npm.rc": "npm_rc", "token": "shared"}
	if !reflect.DeepEqual(b.Secrets, want) || b.Validate() != nil || b.Inline != "FROM x" || len(p.Secrets) != 1 {
		t.Errorf("got %v, %v, %v", b.Secrets, b.Validate(), p.Secrets)
	}
}

func TestSecrets(t *testing.T) {
	p, err := load(t, `
services:
  web:
    image: x
    secrets: [db.password, {source: tls, target: /etc/tls/key, uid: "103", mode: 0400}, {source: theirs, target: a/b, gid: "7"}]
  worker: {image: x, secrets: [db.password, token, unset]}
secrets:
  db.password: {file: ./password}
  tls: {file: tls.key}
  token: {environment: TOKEN}
  unset: {environment: NIX}
  theirs: {external: true, name: shared_key}
  unused: {file: nix}
`, map[string]string{"TOKEN": "t0ken"})
	if err != nil || len(p.Unsupported)+len(p.Notes) > 0 {
		t.Fatalf("got %+v, %v", p, err)
	}

	want := []app.SecretFile{
		{Secret: "db_password", Path: "/run/secrets/db.password", Mode: "0444"},
		{Secret: "tls", Path: "/etc/tls/key", Mode: "0400", User: "103:0"},
		{Secret: "shared_key", Path: "/run/secrets/a/b", Mode: "0444", User: "0:7"},
	}
	if got := p.Specs[0].App.Secrets; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}

	var got []string
	for _, s := range p.Secrets {
		content, err := s.Read()
		got = append(got, fmt.Sprintf("%s %s %t", s.Name, content, err != nil))
	}

	if want := []string{"db_password  true", "tls  true", "token t0ken false", "unset  true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
