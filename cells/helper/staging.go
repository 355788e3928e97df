package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"

	"lattice/app"
	"lattice/app/vcap"
)

// buildpackVariables returns the variables for buildpacks, to which the lifecycle passes hardly any of its environment.
// services is the container's VCAP_SERVICES: credentials come from the cell, and so are never a part of the order.
func buildpackVariables(order app.BuilderConfig, services string) map[string]string {
	all := map[string]string{}
	if order.CloudFoundry || len(order.Services) > 0 {
		all["VCAP_SERVICES"] = services
		if url := vcap.DatabaseURL(services); url != "" {
			all["DATABASE_URL"] = url
		}
	}

	maps.Copy(all, order.Args)
	if order.CloudFoundry {
		all["MEMORY_LIMIT"] = fmt.Sprintf("%dm", order.MemoryMB)
	}
	return all
}

// writeVariable gives a variable to the buildpacks. Credentials of services stay in memory, as they do in apps.
func writeVariable(name, value string) error {
	file := filepath.Join("/platform/env", name)
	if name != "VCAP_SERVICES" && name != "DATABASE_URL" {
		return os.WriteFile(file, []byte(value), 0o644)
	}
	inMemory := filepath.Join("/dev/shm", name)
	return errors.Join(os.WriteFile(inMemory, []byte(value), 0o644), os.Symlink(inMemory, file))
}

// A plainWriter leaves out the escape sequences for colors, which buildpacks print whether or not there is a terminal.
type plainWriter struct {
	to   io.Writer
	seen int // bytes of the current sequence; 0 outside of one
}

func (w *plainWriter) Write(p []byte) (int, error) {
	const escape = 0x1b
	text := make([]byte, 0, len(p))
	for _, b := range p {
		switch {
		case b == escape:
			w.seen = 1
		case w.seen == 1 && b == '[', w.seen > 1 && b >= ' ' && b < '@':
			w.seen++
		case w.seen > 1 && b >= '@' && b <= '~':
			w.seen = 0
		default:
			text = append(text, b)
			w.seen = 0
		}
	}

	_, err := w.to.Write(text)
	return len(p), err
}
