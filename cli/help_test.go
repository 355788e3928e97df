package cli

import (
	"slices"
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

func TestScreenLines(t *testing.T) {
	for text, want := range map[string]int{"": 0, "a": 1, "a\n": 1, "a\n\nb": 3, "fïve": 1, "seven": 2, "123456789\n": 3} {
		if got := screenLines(text, 4); got != want {
			t.Errorf("%q takes %d lines, want %d", text, got, want)
		}
	}
}

func TestParagraphs(t *testing.T) {
	got := paragraphs("one\ntwo\n\na list:\n\n  item\n\nthree")
	if want := []string{"one\ntwo", "a list:\n\n  item", "three"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
