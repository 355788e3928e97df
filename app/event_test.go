package app_test

import (
	"errors"
	"os"
	"regexp"
	"testing"

	"lattice/app"
)

func TestEventQueryKinds(t *testing.T) {
	source, err := os.ReadFile("event.go")
	if err != nil {
		t.Fatal(err)
	}

	kinds := regexp.MustCompile(`(?m)^\tEvent\w+ += "([a-z._]+)"`).FindAllSubmatch(source, -1)
	if len(kinds) < 50 {
		t.Fatalf("found only %d kinds", len(kinds))
	}

	for _, k := range kinds {
		if err := (app.EventQuery{Kind: "cell," + string(k[1])}).Validate(); err != nil {
			t.Error(err)
		}
	}

	if err := (app.EventQuery{Kind: "instance,crashed"}).Validate(); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
}
