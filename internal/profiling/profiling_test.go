package profiling

import "testing"

func TestCheckSeconds(t *testing.T) {
	for text, isValid := range map[string]bool{
		"": true, "1": true, "3600": true, "0": false, "-1": false, "3601": false, "10s": false, "1e30": false, "NaN": false,
	} {
		if err := CheckSeconds(text); (err == nil) != isValid {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
