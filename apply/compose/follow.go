package compose

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"lattice/app"
)

// follow sets app.App.Follow from x-lattice in the service, or else at the top of the file. That doesn't cover services that are built.
func (c converter) follow(a *app.App) {
	all, _ := c.project.Extensions[extension].(map[string]any) // extensionField reports anything else
	own, _ := c.service.Extensions[extension].(map[string]any)
	value := own["follow"]
	if value == nil && c.service.Build == nil {
		value = all["follow"]
	}
	if value == nil {
		return
	}

	fields, isMap := value.(map[string]any)
	if !isMap {
		fields = map[string]any{"tags": value}
	}
	a.Follow.Tags = app.FollowTag
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		var err error
		text := fmt.Sprint(fields[key])
		switch key {
		case "tags":
			a.Follow.Tags = app.FollowTags(text)
		case "window":
			a.Follow.Window = text
		case "interval":
			err = a.Follow.Interval.UnmarshalText([]byte(text))
		case "notify":
			if a.Follow.Notify, err = strconv.ParseBool(text); err != nil {
				err = app.Invalid("notify must be true or false")
			}
		default:
			err = app.Invalid("unknown key %.100q: use tags, window, interval or notify", key)
		}

		if err != nil {
			c.addUnsupported("%s.follow: %v", extension, err)
			a.Follow = app.Follow{} // if the rest is applied anyway, it must not update more than was meant
			return
		}
	}
}
