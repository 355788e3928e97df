package sequences

import (
	"errors"
	"fmt"
)

// deployTemplate aims a template at the project, with the names of its service and its variable. That must be refused and change nothing.
func (r *run) deployTemplate(string) error {
	name := fmt.Sprint("t", r.nextNumber(), "-", r.source.project)
	err := r.sh(`mkdir -p ../%[1]s/app && cd ../%[1]s && echo 'config.env.WORD = "${password}"' > app/template.toml &&
echo 'services: {%[2]s: {image: "%[3]s"}}' > app/compose.yaml && ltc catalog add %[1]s .`, name, r.source.service, r.source.image())
	if err != nil {
		return err
	}

	err = r.sh("ltc catalog deploy %[1]s/app ../%[1]s/copy --project %[2]s", name, r.source.project)
	if err == nil {
		return violated(settingLost, "a template has replaced the project")
	}
	if !errors.Is(err, errRefused) {
		return err
	}
	return r.sh("ltc catalog remove %s", name)
}
