package auth

import (
	"strings"
	"testing"
	"time"
)

func TestCommonPasswords(t *testing.T) {
	for password, want := range map[string]bool{
		"password123": true, "Password2027!": true, "P@ssw0rd1234": true, "qwertyuiop": true, "1234567890123": true, "iloveyou12": true,
		"aaaaaaaaaaaa": true, "abcabcabcabc": true, "1q2w3e4r5t": true, "lattice2027": true, "Sunshine123": true, "password1234567": true,
		"ann@example.com1": true,

		"correct horse battery": false, "dragon-tulip-ferry": false, "x7#Kq9!mZp2v": false, "8301749265038": false, "пароль от дачи": false,
	} {
		if got := isCommonPassword(password, "ann@example.com"); got != want {
			t.Errorf("%q: got %t, want %t", password, got, want)
		}
	}
}

func TestFailedLogins(t *testing.T) {
	var f FailedLogins
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	fail := func(user string, times int, every time.Duration) {
		for range times {
			now = now.Add(every)
			f.Add(user, "192.0.2.1", now)
		}
	}

	fail("ann", 100, 10*time.Minute)
	if got := f.Problems(now); got != nil {
		t.Fatalf("typing errors over a day give %v", got)
	}

	now = now.Add(2 * guessingWindow)
	fail("ann", 4, time.Second)
	fail("bob", guessingThreshold-4, time.Second)
	fail("bob", 1, guessingWindow)
	if got := f.Problems(now); len(got) != 1 || !strings.Contains(got[0].Error, "17 for bob, 4 for ann, and the last came from 192.0.2.1") {
		t.Fatalf("guessing gives %v", got)
	}
	if got := f.Problems(now.Add(guessingWindow + time.Second)); got != nil {
		t.Errorf("after a quiet hour: %v", got)
	}
}
