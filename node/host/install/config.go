package install

import (
	"fmt"
	"strconv"
	"strings"
)

// config returns the content of the configuration file.
func (p Plan) config() string {
	var b strings.Builder
	b.WriteString("# Written by `lattice install " + p.Role + "`, which keeps your changes.\n" +
		"# `lattice config " + p.Role + " --config " + ConfigFile + "` shows the resulting settings.\n" +
		"# Apply changes with `systemctl restart lattice`; apps keep running.\n")
	settings := p.Settings
	if p.Join != nil {
		settings = append(settings[:len(settings):len(settings)], Setting{"join", p.Join.Brain})
		if p.Join.Token != "" { // a cell that has joined needs none for the brain's new address
			settings = append(settings, Setting{"token-file", TokenFile})
		}
	}

	for _, s := range settings {
		fmt.Fprintf(&b, "%s: %s\n", s.Key, strconv.Quote(s.Value)) // also valid in YAML
	}
	return b.String()
}
