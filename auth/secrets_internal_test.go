package auth

import "testing"

func TestSecretsDontLookLikeFlags(t *testing.T) {
	for range 2000 {
		if s := newSecret(); s[0] == '-' {
			t.Fatalf("got %s", s)
		}
	}
}
