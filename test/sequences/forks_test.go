package sequences

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// A fork stays through the later steps, and keeps writing. The witness would find its records in the parent's stores.

const forkPrefix = "fork"

// A forked is the fork of a run.
type forked struct {
	name   string // empty: there is none
	source source // at its creation
	marked ledger // the parent's records that it must have
}

func (r *run) canFork(variant string) bool {
	switch variant {
	case "create", "rehearse":
		return true
	case "dev":
		return r.isCompose("")
	case "remove", "password":
		return r.fork.name != ""
	}

	// A fork has no copy of a host path that its parent has only mounted later.
	hasOtherPaths := r.source.has("host-nested") && r.fork.source.variable%2 != r.source.variable%2
	return r.fork.name != "" && r.fork.source.service == r.source.service && !hasOtherPaths
}

func (r *run) useFork(variant string) error {
	if err := r.recover(); err != nil {
		return err
	}

	project := r.source.project
	mark := r.witness.mark()
	must(r.t, r.sh("ltc fork settings %s --env FORK=yes", project))

	var err error
	switch variant {
	case "remove":
		return r.removeFork()
	case "rehearse":
		must(r.t, r.sh("ltc fork settings %s --rehearse", project))
		return errors.Join(r.changeVariable(r.way), r.sh("ltc fork settings %s --rehearse=false", project))
	case "create":
		name := fmt.Sprint(forkPrefix, r.nextNumber(), "-", project)
		if err = r.removeFork(); err == nil {
			r.fork = forked{name, r.source, mark}
			err = r.sh("ltc fork %s %s", project, name)
		}
	case "dev":
		err = r.develop(mark)
	case "refresh":
		r.fork.marked = mark
		err = r.sh("ltc fork refresh %s --yes", r.fork.name)
	case "password":
		err = r.sh("ltc fork update %s --new-password", r.fork.name)
	case "deploy":
		r.written = r.source.file()
		err = r.sh("cat >%s <<EOF\n%sEOF\nltc apply -f %[1]s --project %[3]s --set %[3]s --force", r.source.fileName(), r.written, r.fork.name)
	}

	if errors.Is(err, errRefused) {
		return violated(forkFailed, "%v", err)
	}
	return errors.Join(err, r.checkFork())
}

// develop runs 'ltc dev' through an edit, kills it, and runs a local command. It uses a second checkout, since production may mount the
// first. Its fork stays, and is reused if it's the run's.
func (r *run) develop(mark ledger) error {
	project := r.source.project
	if name := "dev-admin-" + project; r.fork.name != name || !r.canFork("deploy") {
		if err := r.removeFork(); err != nil {
			return err
		}
		r.fork = forked{name, r.source, mark}
	}

	r.write(r.source)
	files := "compose.yaml"
	for _, c := range contentsOf(r.source) {
		files += " " + c.file
	}
	return r.sh(`mkdir -p ../dev-checkout; cp --parents %[2]s ../dev-checkout; cd ../dev-checkout
: >../dev.log; ltc dev --project %[1]s >>../dev.log 2>&1 & dev=$!; trap 'kill -9 $dev || true; cat ../dev.log' EXIT
deployed() {
	until [ $(grep -c '^Up to date' ../dev.log) = $1 ]; do kill -0 $dev; if grep -q ^error ../dev.log; then exit 1; fi; sleep 0.2; done
}
deployed 1; echo '# edited' >>compose.yaml; deployed 2; kill -9 $dev
ltc dev --project %[1]s --yes -- sh -c 'test $FORK = yes'`, project, files)
}

// removeFork first requires that the steps since the fork's creation have left its records alone.
func (r *run) removeFork() error {
	if r.fork.name == "" {
		return nil
	}
	defer func() { r.fork = forked{} }()
	return errors.Join(r.checkFork(), r.sh("ltc fork remove %s --yes", r.fork.name))
}

// checkFork requires that the fork's first instance has the records that its parent had acknowledged, and records of its own.
func (r *run) checkFork() error {
	seen := report{Service: r.fork.source.service}
	err := r.await("the fork shows its records", func() bool {
		out, err := r.machines[0].Shell("/", fmt.Sprintf("ltc exec %s.%s/0 -- /writer stores", seen.Service, r.fork.name)).Output()
		return err == nil && json.Unmarshal(out, &seen.Stores) == nil
	})

	for _, s := range seen.Stores {
		if want := r.fork.marked[seen.key(s)]; !strings.HasPrefix(s.Records, want) || !strings.Contains(s.Records, forkPrefix) {
			return violated(forkFailed, "its store %s should continue the parent's %d records, but has %q", s.Name, strings.Count(want, "\n"),
				lastLines(s.Records, 3))
		}
	}
	return err
}

// withoutForks returns the apps of the run's own project.
func (r *run) withoutForks(apps []app.Status) []app.Status {
	return slices.DeleteFunc(apps, func(s app.Status) bool { return strings.HasSuffix(s.App.Name, "-"+r.source.project) })
}
