package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
)

// extension is the key under which a Compose file has settings that only Lattice knows. Docker ignores it.
const extension = "x-lattice"

// volumeSettings gives the app the settings in x-lattice: the settings of each mounted volume, and the defaults for all
// volumes, which are under "volumes" in the service and at the top of the file.
func (c converter) volumeSettings(a *app.App) {
	all := map[string]app.VolumeSettings{}
	service := c.parseVolumeSettings(extension+".volumes", c.extensionField(c.service.Extensions, "volumes"))
	project := c.parseVolumeSettings(extension+".volumes", c.extensionField(c.project.Extensions, "volumes"))
	all[app.AllVolumes] = service.Or(project)

	for _, m := range c.mounts(c.service) {
		config, declared := c.project.Volumes[m.Source]
		if m.Type != types.VolumeTypeVolume || !declared || config.Extensions[extension] == nil {
			continue
		}

		source, _ := c.volumeSource(m.Source, config)
		if !slices.ContainsFunc(a.Volumes, func(v app.Volume) bool { return v.Source == source }) {
			c.addUnsupported("volumes %s: a directory of the machine or of an NFS server can't have snapshots, copies or a size limit: "+
				"remove its %s, or its driver_opts to make it a volume", m.Source, extension)
			continue
		}
		all[source] = c.parseVolumeSettings("volumes "+m.Source+": "+extension, config.Extensions[extension])
	}

	maps.DeleteFunc(all, func(_ string, s app.VolumeSettings) bool { return s == app.VolumeSettings{} })
	if len(all) > 0 {
		a.VolumeSettings = all
	}

	if app.ResolveVolumeSettings(all[app.AllVolumes]).Snapshots {
		for _, m := range c.mounts(c.service) {
			if m.Type == types.VolumeTypeBind && !m.ReadOnly {
				c.addNote("volumes %s: a mounted directory gets no snapshots or copies: only volumes do", m.Target)
			}
		}
	}
}

// dataOptions sets how updates treat the service's data.
func (c converter) dataOptions(a *app.App) {
	a.AutoRestoreData = c.extensionBool("auto_restore_data")
	a.AllowOverlap = c.extensionBool("allow_overlap")
}

// extensionBool returns a key of x-lattice in the service, or else at the top of the file. The default is false.
func (c converter) extensionBool(key string) (on bool) {
	for _, in := range []types.Extensions{c.project.Extensions, c.service.Extensions} {
		fields, _ := in[extension].(map[string]any) // extensionField reports anything else
		if value := fields[key]; value != nil {
			var err error
			if on, err = strconv.ParseBool(fmt.Sprint(value)); err != nil {
				c.addUnsupported("%s: %s must be true or false", extension, key)
			}
		}
	}
	return on
}

// extensionKeys are the keys of x-lattice in a service and at the top of a file.
var extensionKeys = []string{
	"volumes", "auto_restore_data", "follow", "sleep_after", "sleep_mode", "sleep_paths", "allow_overlap", "no_implied_checks",
	"routes", "route_options", "pre_snapshot",
}

// extensionField returns the value of a key in x-lattice, or nil. It reports keys that aren't known.
func (c converter) extensionField(in types.Extensions, key string) any {
	fields, isMap := in[extension].(map[string]any)
	if !isMap && in[extension] != nil {
		c.addUnsupported("%s: it must be a mapping, such as {volumes: {copies: 1}}", extension)
	}

	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(extensionKeys, name) {
			c.addUnsupported("%s: unknown key %.100q: use %s, as in {volumes: {copies: 1}}", extension, name, strings.Join(extensionKeys, ", "))
		}
	}
	return fields[key]
}

// parseVolumeSettings reads a mapping whose keys are the flags of 'ltc volume set', with underscores. where is for messages.
func (c converter) parseVolumeSettings(where string, value any) (s app.VolumeSettings) {
	fields, isMap := value.(map[string]any)
	if !isMap && value != nil {
		c.addUnsupported("%s: it must be a mapping, such as {copies: 1}", where)
	}

	table := app.VolumeSettingsTable()
	var keys []string
	for _, f := range table {
		keys = append(keys, strings.ReplaceAll(f.Name, "-", "_"))
	}

	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if i := slices.Index(keys, key); i < 0 {
			c.addUnsupported("%s: unknown key %.100q: use %s", where, key, strings.Join(keys, ", "))
		} else if err := table[i].Set(&s, fmt.Sprint(cmp.Or[any](fields[key], app.Inherited))); err != nil {
			c.addUnsupported("%s: %s %v", where, key, err)
		}
	}
	return s
}
