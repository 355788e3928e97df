package app

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Of plain hashes, one in 280 starts with 12 decimal digits.
func TestShortContainerIDIsNeverANumber(t *testing.T) {
	format := regexp.MustCompile(`^[0-9a-f]{64}$`)
	seen := map[string]bool{}
	for i := range 10_000 {
		in := Instance{ID: strconv.Itoa(i)}
		id, short := in.ContainerID(), in.ShortContainerID()
		if _, err := strconv.ParseUint(short, 10, 64); err == nil || seen[short] {
			t.Fatalf("instance %d has the host name %s, which is a number or taken", i, short)
		}
		if !format.MatchString(id) || len(short) != 12 || !strings.HasPrefix(id, short) {
			t.Fatalf("instance %d has the ID %s, and the short ID %s", i, id, short)
		}
		seen[short] = true
	}

	if id := (Instance{}).ShortContainerID(); id != "" {
		t.Errorf("an instance without a cell has the ID %s", id)
	}
}
