package sequences

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// ways are the ways to deploy a file. Automatic updates need none, and are an operation of their own.
var ways = []string{"up", "apply", "push", "deploy", "follow", "dashboard"}

func isLocal(way string) bool { return way == "up" || way == "apply" }

func (r *run) canDeploy(way string) bool { return way != "up" || !r.source.has("members") }

// write puts a version of the file into the project's directory.
func (r *run) write(next source) {
	if text := next.file(); text != r.written {
		must(r.t, r.sh("cat >%s <<EOF\n%sEOF", next.fileName(), text))
		r.written = text
	}
}

// deploy writes a version of the file and deploys it. If that succeeds, it's what the user expects from then on.
func (r *run) deploy(way string, next source) error {
	r.write(next)

	if r.way == "" {
		r.mounted = isLocal(way)
		r.witness.locked(func() {
			r.witness.ignored = ""
			if !r.mounted {
				r.witness.ignored = "project-file" // the copy of a single file is a config file
			}
		})

		// The data is kept off the brain's machine if possible, so that commands can run while its machine is lost.
		if len(r.machines) > 1 && !next.keepsData(inProject) {
			must(r.t, r.sh("ltc cell drain a"))
			defer func() { must(r.t, r.sh("ltc cell undrain a")) }()
		}
	}

	if err := r.send(way); err != nil {
		return err
	}
	r.way = way
	r.source = next
	r.source.broken = ""
	if next.broken == "" {
		r.recordRelease()
	}
	return nil
}

// send hands the file to Lattice, and waits for the result.
func (r *run) send(way string) error {
	project := r.source.project
	file := r.source.fileName()
	commit := "git add " + file + "; git commit -q --allow-empty -m Deploy"

	switch way {
	case "up":
		return r.sh(composeUp)
	case "apply":
		return r.sh("ltc apply -f %s --project %s --set %[2]s --prune --force", file, project)
	case "push":
		return r.granting(func() error { return r.sh("%s; git push -q ssh://git@127.0.0.1:2222/%s/%[2]s main", commit, project) })
	case "deploy":
		return r.granting(func() error { return r.sh("ltc deploy --name %s --project %[1]s", project) })
	case "follow":
		return r.granting(func() error { return r.follow(commit) })
	}
	return r.paste(file)
}

var grantAdvice = regexp.MustCompile(`ltc project allow \S+ \S+ --repository [^\s']+`)

// granting tries a deploy from Git again after the command that its error names, if the repository lacks a permission.
func (r *run) granting(deploy func() error) error {
	err := deploy()
	advice := grantAdvice.FindString(r.printed())
	if !errors.Is(err, errRefused) || advice == "" {
		return err
	}

	if err := r.sh("%s", advice); err != nil {
		return err
	}
	return deploy()
}

// follow deploys through a branch of its own, so that the brain doesn't find the commits that are meant for a push.
func (r *run) follow(commit string) error {
	must(r.t, r.sh("%s; git branch -f live", commit))
	if _, err := r.api.Repository(r.ctx, r.source.project); err == nil {
		return r.sh("ltc repository sync %s", r.source.project)
	}
	return r.sh("ltc apply --git %s --branch live --project %s --ca ../git.pem --token-file ../git.token --force",
		r.repo.URL, r.source.project)
}

// paste makes the requests of the dashboard's deploy page.
func (r *run) paste(file string) error {
	text, err := os.ReadFile(filepath.Join(r.repo.Dir, file))
	must(r.t, err)

	files := map[string]string{file: string(text)}
	if r.source.has("project-file") {
		files["file.db"] = ""
	}
	for _, c := range contentsOf(r.source) {
		files[c.file] = c.name + "\n"
	}

	return r.click(fmt.Sprintf("deploy %s to the project %s", file, r.source.project), func(ctx context.Context) error {
		d, err := r.api.StartDeploy(ctx, app.DeployRequest{Project: r.source.project, Files: files})
		if err != nil {
			return err
		}
		return r.awaitDeploy(ctx, d.ID)
	})
}

// redeploy returns the operation that deploys the unchanged file in one way.
func redeploy(way string) operation {
	return operation{
		name:     way,
		possible: func(r *run, _ string) bool { return r.canDeploy(way) },
		do:       func(r *run, _ string) error { return r.deployUnchanged(way) },
	}
}

var copyAdvice = regexp.MustCompile(`to keep the data.*'(ltc compose [^']*--directories \w+)'`)

// deployUnchanged deploys the file as it is. If Lattice refuses to leave mounted directories behind, the command that it names
// has to resolve that.
func (r *run) deployUnchanged(way string) error {
	before := r.configuration()
	err := r.deploy(way, r.source)
	advice := copyAdvice.FindStringSubmatch(r.printed())
	otherObstacles := r.source.keepsData(onHost) || r.source.keepsData(nearby) || r.source.has("project-file")
	if !errors.Is(err, errRefused) || advice == nil || otherObstacles {
		return err
	}

	if err := errors.Join(r.checkUnchanged(before), r.recover()); err != nil {
		return err
	}
	if err := r.sh("%s", advice[1]); err != nil {
		return err
	}
	r.mounted = false
	return r.deploy(way, r.source)
}

func (r *run) canConvert(string) bool {
	isDirectory := func(m mount) bool { return (m.place == onHost || m.place == inProject) && m.name != "host-file" }
	hasDirectories := slices.ContainsFunc(r.source.mounts(), isDirectory)
	return hasDirectories && !r.source.has("project-file") && r.written == r.source.file()
}

// convert turns the service's directories into volumes, or mounts them again.
func (r *run) convert(mode string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if err := r.upWithDirectories(mode); err != nil {
		return err
	}

	r.way = "up"
	r.mounted = mode == "mount"
	r.converted = mode == "volume"
	r.backups = nil // they are of the other kind of storage
	r.recordRelease()

	isDirectory := func(d app.Data) bool { return d.Kind == app.DataHostPath && d.Mount.Path != "/host.db" }
	if a := r.status().App; slices.ContainsFunc(a.WrittenData(0), isDirectory) != r.mounted {
		return violated(settingLost, "after --directories %s, the service has %v", mode, a.Volumes)
	}
	return nil
}

var exportAdvice = regexp.MustCompile(`(?m)^ +((?:ltc stop|ltc volume export|ltc volume remove|mv) .*)$`)

// upWithDirectories deploys with a mode for directories. If Lattice refuses to mount them, the commands that it names have to resolve that.
func (r *run) upWithDirectories(mode string) error {
	const up = "ltc compose up -d --remove-orphans --yes --directories %s"
	before := len(r.printed())
	err := r.sh(up, mode)
	refusal := r.printed()[before:]
	if !errors.Is(err, errRefused) || !strings.Contains(refusal, "ltc volume export") || strings.Contains(refusal, "# copy what") {
		return err
	}

	for _, advice := range exportAdvice.FindAllStringSubmatch(refusal, -1) {
		if err := r.sh("%s", strings.Replace(advice[1], "volume remove", "volume remove --yes", 1)); err != nil {
			return mustSucceed(err)
		}
	}
	return mustSucceed(r.sh(up, mode))
}

// nextVariable returns a value that the project has never had, because a commit that repeats a version that was rolled back
// isn't deployed. Odd and even values alternate, which changes the paths of nested mounts.
func (r *run) nextVariable() int { return 2*r.nextNumber() + 1 - r.source.variable%2 }

func (r *run) changeVariable(way string) error {
	next := r.source
	next.variable = r.nextVariable()
	began := time.Now()
	if err := r.deploy(way, next); err != nil {
		return err
	}
	if err := r.recover(); err != nil {
		return err
	}

	isNew := func(w report) bool { return w.Variable == fmt.Sprint("v", next.variable) }
	return r.await("the new version runs", func() bool { return slices.ContainsFunc(r.witness.heardSince(began), isNew) })
}

func (r *run) changeImage(way string) error {
	next := r.source
	next.tag = r.nextNumber()
	if err := r.pushImage(next.image()); err != nil {
		return err
	}
	return r.deploy(way, next)
}

func (r *run) rename(way string) error { return r.renameTo(way, fmt.Sprint("db", r.nextNumber())) }

func (r *run) renameTo(way, name string) error {
	former := r.source.service
	next := r.source
	next.service = name
	if err := r.deploy(way, next); err != nil {
		return err
	}

	// The route and the volumes of instances belong to the former name.
	r.formerName = former
	clear(r.protections)
	delete(r.settings, "domain")
	delete(r.settings, "memory")
	r.witness.allowRewind(nil, func(k storeKey) bool { return k.mount == "anonymous" && k.role == former })
	if way == "dashboard" { // it removes no apps
		if _, err := r.api.App(r.ctx, former+"."+next.project); err == nil {
			return r.sh("ltc remove %s.%s", former, next.project)
		}
	}

	leavesVolume := slices.ContainsFunc(next.mounts(), func(m mount) bool { return m.perInstance })
	if leavesVolume && !strings.Contains(r.printed(), "unused") {
		return violated(silentOrphan, "%s doesn't get the volumes of %s, and the deploy doesn't say so", name, former)
	}
	return nil
}

// deployBroken deploys a version that writes a record and exits.
func (r *run) deployBroken(way string) error { return r.deployFailing(way, "early") }

// canCrashLate excludes projects with checks, because the writer's own check only opens a connection.
func (r *run) canCrashLate(way string) bool { return r.canDeploy(way) && !r.source.has("checks") }

// deployLateCrash deploys a version that opens its port, never answers, and exits some seconds later.
func (r *run) deployLateCrash(way string) error { return r.deployFailing(way, "late") }

// canMissPort excludes app files, whose port the writer would get as a variable, and services whose route doesn't answer.
func (r *run) canMissPort(way string) bool {
	return r.canDeploy(way) && !r.source.has("members") && r.inherited == nil
}

// deployWrongPort deploys a file that names a port on which the writer doesn't listen.
func (r *run) deployWrongPort(way string) error { return r.deployFailing(way, wrongPort) }

// deployFailing only counts as refused if the deploy didn't begin.
func (r *run) deployFailing(way, when string) error {
	next := r.source
	next.broken = when
	r.witness.locked(func() { r.witness.recovers = way == "follow" && next.has("snapshots") })

	began := time.Now()
	before := r.status().App
	err := r.deploy(way, next)
	if wasServing := r.inherited == nil; wasServing {
		if err := r.checkFailedRelease(before, err); err != nil {
			return err
		}
	}

	after := r.status().App
	tried := after.Revision != before.Revision || (after.Rollout != nil && after.Rollout.StartedAt.After(began))
	if errors.Is(err, errRefused) && tried {
		return nil
	}
	return err
}

// updateAutomatically moves the tag of the service's image. The service only follows the tag during this step.
func (r *run) updateAutomatically(string) error {
	before := r.status().App
	if err := r.pushImage(before.Image); err != nil {
		return err
	}
	if err := r.sh("ltc update %s --follow --follow-host-access --no-wait", before.Name); err != nil {
		return err
	}
	if before.Stopped {
		if err := r.inherited.stop(); err != nil {
			return err
		}
	}

	r.note("# wait for the update")
	err := r.await("the service is updated automatically", func() bool {
		st := r.status()
		return st.App.Digest != before.Digest && !isUpdating(st) && st.App.Following.Updating == 0
	})
	if err != nil {
		return err
	}
	return r.sh("ltc update %s --follow=project --no-wait", before.Name)
}
