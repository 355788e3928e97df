package database

import (
	"slices"
	"testing"
)

func TestArgsInFork(t *testing.T) {
	postgres, err := Find("postgres")
	if err != nil {
		t.Fatal(err)
	}

	for major, want := range map[string]int{"": 3, "9.6": 3, "12": 4, "18": 5} {
		args := postgres.ArgsInFork([]string{"postgres"}, major)
		if again := postgres.ArgsInFork(args, major); len(args) != want || !slices.Equal(args, again) {
			t.Errorf("version %q: got %q and then %q, want %d arguments", major, args, again, want)
		}
	}
}
