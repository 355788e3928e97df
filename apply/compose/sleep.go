package compose

import (
	"fmt"

	"lattice/app"
)

// sleep sets when and how the app sleeps from x-lattice in the service, or else at the top of the file. That doesn't cover services
// in the host's network, which can't sleep.
func (c converter) sleep(a *app.App) {
	all, _ := c.project.Extensions[extension].(map[string]any) // extensionField reports anything else
	own, _ := c.service.Extensions[extension].(map[string]any)
	if a.HostNetwork {
		all = nil
	}

	value := func(key string) any {
		if own[key] != nil {
			return own[key]
		}
		return all[key]
	}

	if after := value("sleep_after"); after != nil && a.SleepAfter.UnmarshalText(fmt.Append(nil, after)) != nil {
		c.addUnsupported("%s: sleep_after must be a duration, such as 10m", extension)
	}
	if mode := value("sleep_mode"); mode != nil {
		a.SleepMode = app.SleepMode(fmt.Sprint(mode))
	}

	paths, isList := value("sleep_paths").([]any)
	if !isList && value("sleep_paths") != nil {
		c.addUnsupported("%s: sleep_paths must be a list, such as [/health]", extension)
	}

	for _, path := range paths {
		a.SleepPaths = append(a.SleepPaths, fmt.Sprint(path))
	}
}
