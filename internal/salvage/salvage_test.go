package salvage_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"lattice/internal/salvage"
)

func TestDamagedEntriesAreLeftOut(t *testing.T) {
	var file struct {
		List salvage.List[int]
		Map  salvage.Map[int]
	}
	if err := json.Unmarshal([]byte(`{"list": [1, "x", 3, {}], "map": {"a": 1, "b": [], "c": 3}}`), &file); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(file.List.All, []int{1, 3}) || !slices.Equal(file.List.Damaged, []int{1, 3}) {
		t.Errorf("list: %+v", file.List)
	}
	if !maps.Equal(file.Map.All, map[string]int{"a": 1, "c": 3}) || !slices.Equal(file.Map.Damaged, []string{"b"}) {
		t.Errorf("map: %+v", file.Map)
	}
	if json.Unmarshal([]byte(`{"list": {}}`), &file) == nil || json.Unmarshal([]byte(`{"map": 1}`), &file) == nil {
		t.Error("something else than a list or map is accepted")
	}
}

func TestKeep(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.json")
	for _, text := range []string{"first", "second"} {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := salvage.Keep(path); err != nil {
			t.Fatal(err)
		}
	}

	if text, err := os.ReadFile(path + salvage.Suffix); string(text) != "first" {
		t.Errorf("got %q, %v, want the first damaged file", text, err)
	}
}
