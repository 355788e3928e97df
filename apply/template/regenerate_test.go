package template

import (
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestRegenerate(t *testing.T) {
	values, secrets, err := generateAll(map[string]string{
		"key":     "${password:32}",
		"payload": `{"role": "anon"}`,
		"token":   "${jwt:key:payload}",
		"others":  "${base64:32} ${hash} ${jwt:16} ${uuid} ${username} ${domain}",
	}, Options{})
	if err != nil || len(secrets) != 6 {
		t.Fatalf("got %v and %v", secrets, err)
	}

	for _, s := range secrets {
		if len(s.NamesIn(values)) != 1 || s.IsToken() != (s.Key == values["key"]) {
			t.Errorf("%+v isn't from %v", s, values)
		}

		s.Key = "another key"
		again, _ := Regenerate(s, "staging")
		others, _ := Regenerate(s, "test")
		own, err := Regenerate(s, "staging")
		if own != again || own == others {
			t.Errorf("a fork gets %q and then %q, and another gets %q", own, again, others)
		}
		if err != nil || own == s.Value || (!s.IsToken() && len(own) != len(s.Value)) {
			t.Errorf("%+v has become %q: %v", s, own, err)
		}
		if !s.IsToken() {
			continue
		}

		claims := jwt.MapClaims{}
		_, err = jwt.ParseWithClaims(own, claims, func(*jwt.Token) (any, error) { return []byte(s.Key), nil })
		if err != nil || claims["role"] != "anon" {
			t.Errorf("the new token has %v: %v", claims, err)
		}
	}
}
