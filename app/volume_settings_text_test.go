package app_test

import (
	"reflect"
	"testing"

	"lattice/app"
)

// What a setting accepts, it shows in a form that means the same.
func FuzzVolumeSettings(f *testing.F) {
	for _, text := range []string{"on", "off", "auto", "inherit", "none", "-1", "10G", "1.5gb", "0.001MiB", "17T", "NaNG", "@hourly", ""} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		for _, setting := range app.VolumeSettingsTable() {
			var s, again app.VolumeSettings
			if err := setting.Set(&s, text); err != nil && s != again {
				t.Errorf("%s %q is refused, but has set %v", setting.Name, text, s)
			}
			if err := setting.Set(&again, setting.Text(s)); err != nil || !reflect.DeepEqual(s, again) {
				t.Errorf("%s %q is shown as %q, which means %v (%v)", setting.Name, text, setting.Text(s), again, err)
			}
		}
	})
}

func TestEveryVolumeSettingHasAText(t *testing.T) {
	if got, want := len(app.VolumeSettingsTable()), reflect.TypeFor[app.VolumeSettings]().NumField(); got != want {
		t.Errorf("the table has %d settings, want %d", got, want)
	}
}
