package cli

import (
	"testing"
)

func TestWrapText(t *testing.T) {
	got := wrapText("one two three\nfour fïve\n\n  as it  is, however long\nsix", 9)
	if want := "one two\nthree\nfour fïve\n\n  as it  is, however long\nsix"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFormatRows(t *testing.T) {
	got := formatRows([][2]string{{"-a", "the first words and the next words"}, {"--much-longer", "below"}}, 4, 26)
	if want := "-a    the first words and\n      the next words\n--much-longer\n      below"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
