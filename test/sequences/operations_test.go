package sequences

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// An operation is something that a user does, or that happens to a cluster. README.md says how to add one.
type operation struct {
	name     string
	variants []string // nil: there is only the variant ""
	rolling  bool     // it replaces instances one by one, and must begin with those that are down

	possible func(r *run, variant string) bool  // nil: always
	do       func(r *run, variant string) error // returns errRefused or a violation
}

// operations returns all operations. Any of them can follow any other, in a suitable project.
func operations() []operation {
	return []operation{
		redeploy("up"),
		redeploy("apply"),
		redeploy("push"),
		redeploy("deploy"),
		redeploy("follow"),
		redeploy("dashboard"),
		{name: "auto-update", rolling: true, do: (*run).updateAutomatically},
		{name: "variable", variants: ways, rolling: true, possible: (*run).canDeploy, do: (*run).changeVariable},
		{name: "image", variants: ways, rolling: true, possible: (*run).canDeploy, do: (*run).changeImage},
		{name: "rename", variants: ways, possible: (*run).canDeploy, do: (*run).rename},
		{name: "broken", variants: ways, possible: (*run).canDeploy, do: (*run).deployBroken},
		{name: "late-crash", variants: ways, possible: (*run).canCrashLate, do: (*run).deployLateCrash},
		{name: "wrong-port", variants: ways, possible: (*run).canMissPort, do: (*run).deployWrongPort},
		{name: "copy", variants: []string{"renamed", "behind", "blank"}, possible: (*run).isCompose, do: (*run).deployFromCopy},
		{name: "choose", variants: []string{"deploy", "push", "follow"}, do: (*run).chooseFile},
		{
			name:     "git-content",
			variants: strings.Fields("submodule-deploy submodule-follow lfs-deploy lfs-follow lfs-push"),
			possible: (*run).isCompose,
			do:       (*run).useGitContent,
		},
		{name: "site", variants: []string{"deploy", "push", "follow"}, do: (*run).deploySite},
		{name: "profile", variants: []string{"deploy", "push"}, possible: (*run).isCompose, do: (*run).dropProfile},
		{name: "env", possible: (*run).isCompose, do: (*run).setProjectVariable},
		{name: "by-hand", variants: []string{"domain", "memory"}, do: (*run).setByHand},
		{name: "redirect", do: (*run).addRedirect},
		{name: "convert", variants: []string{"volume", "mount"}, possible: (*run).canConvert, do: (*run).convert},
		{name: "database", variants: strings.Fields("bind import upgrade rollback"), possible: (*run).canUseDatabase, do: (*run).useDatabase},
		{
			name:     "fork",
			variants: strings.Fields("create refresh deploy dev remove rehearse password"),
			possible: (*run).canFork,
			do:       (*run).useFork,
		},
		{name: "revive-fork", do: (*run).reviveFork},
		{name: "run-as", do: (*run).runAsService},
		{name: "protect", variants: []string{"password", "allow-list"}, do: (*run).protect},
		{name: "scale", do: (*run).scale},
		{name: "stop", do: (*run).stop},
		{name: "stop-project", do: (*run).stopProject},
		{name: "dashboard-edit", rolling: true, do: (*run).editFile},
		{name: "dashboard-form", do: (*run).saveForm},
		{name: "dashboard-stop", do: (*run).stopProjectInDashboard},
		{name: "dashboard-remove", possible: (*run).canRemoveProject, do: (*run).removeProject},
		{name: "delete-data", possible: (*run).canRemoveProject, do: (*run).deleteData},
		{name: "import", possible: (*run).canBackUp, do: (*run).importVolume},
		{name: "settings", do: (*run).changeSettings},
		{name: "bind", possible: func(r *run, _ string) bool { return len(r.machines) == 1 }, do: (*run).closeAndOpen},
		{name: "rollback", variants: []string{"revision", "data", "name", "project"}, possible: (*run).canRollBack, do: (*run).rollBack},
		{name: "fire", possible: (*run).canBurn, do: (*run).burn},
		{name: "backup", possible: (*run).canBackUp, do: (*run).backUp},
		{name: "restore", possible: (*run).canRestore, do: (*run).restore},
		{name: "restore-brain", variants: []string{"image", "restart"}, do: (*run).restoreBrain},
		{name: "restore-latest", possible: (*run).canRestore, do: (*run).restoreLatest},
		{name: "change-backups", variants: []string{"location", "passphrase"}, possible: (*run).canRestore, do: (*run).changeBackups},
		{name: "sleep", variants: []string{"freeze", "stop"}, do: (*run).sleep},
		{name: "wake", variants: []string{"freeze-request", "freeze-exec", "stop-request", "stop-exec"}, do: (*run).wake},
		{name: "pause", possible: (*run).canPause, do: (*run).pause},
		{name: "backup-at-rest", possible: (*run).canBackUp, do: (*run).backUpAtRest},
		{name: "during-backup", variants: []string{"stop", "restart", "exec"}, possible: (*run).canMeetBackup, do: (*run).duringBackup},
		{
			name:     "overlap",
			variants: strings.Fields("up backup killed-up interrupted-up killed-convert"),
			possible: (*run).canOverlap,
			do:       (*run).overlap,
		},
		{name: "colleague", variants: []string{"removed", "demoted"}, do: (*run).colleagueLeaves},
		{name: "ci-token", do: (*run).scaleWithNamedToken},
		{name: "template", do: (*run).deployTemplate},
		{name: "disk", variants: []string{"kill", "fill"}, possible: (*run).canHarmDisk, do: (*run).harmDisk},
		{name: "errors", do: (*run).failRequests},
		{name: "logs", variants: []string{"search", "restart", "kill"}, do: (*run).readLogs},
		{name: "leak", do: (*run).leak},
		{name: "crash", do: (*run).crash},
		{name: "drain", possible: (*run).canDrain, do: (*run).drain},
		{name: "kill", variants: []string{"brain", "cell"}, do: (*run).kill},
		{name: "migrate", do: (*run).migrate},
		{name: "lose", variants: []string{"home", "other", "failover"}, possible: (*run).canLose, do: (*run).lose},
	}
}

// operationNamed returns the zero operation for an unknown name.
func operationNamed(name string) operation {
	for _, op := range operations() {
		if op.name == name {
			return op
		}
	}
	return operation{}
}

// steps returns a step for each variant.
func (op operation) steps() (steps []step) {
	if op.variants == nil {
		return []step{{operation: op.name}}
	}
	for _, variant := range op.variants {
		steps = append(steps, step{op.name, variant})
	}
	return steps
}

// can reports whether a step makes sense now. Lattice may still refuse it.
func (r *run) can(s step) bool {
	if r.way == "" && !slices.Contains(ways, s.operation) {
		return false
	}
	op := operationNamed(s.operation)
	return op.possible == nil || op.possible(r, s.variant)
}

func (r *run) protect(protection string) error {
	option := "allow=" + r.visitor.Addr
	if protection == "password" {
		option = "basic-auth=ann:" + passwordHash
	}
	if err := r.sh("ltc update %s --route-option '%s'", r.source.app(), option); err != nil {
		return err
	}
	if err := r.recover(); err != nil {
		return err
	}

	r.protections[protection] = true
	return r.await("the route has its "+protection, func() bool {
		code := r.trespass(protection)
		return code == http.StatusUnauthorized || code == http.StatusForbidden
	})
}

// scale adds an instance, or takes it away again. Later versions of the file have the new number.
func (r *run) scale(string) error {
	n := r.source.instances + 1
	if r.source.instances%2 == 0 {
		n = r.source.instances - 1
	}

	// As in Docker, an added container may get new anonymous volumes.
	r.witness.allowRewind(nil, func(k storeKey) bool { return k.mount == "anonymous" && k.index >= r.source.instances })
	if err := r.sh("ltc scale %s %d", r.source.app(), n); err != nil {
		return err
	}
	r.source.instances = n
	return nil
}

func (r *run) stop(string) error {
	if err := r.sh("ltc stop %s", r.source.app()); err != nil {
		return err
	}

	r.leave(false, func() error {
		if !r.status().App.Stopped {
			return nil
		}
		return r.sh("ltc start %s --no-wait", r.source.app())
	})
	return nil
}

func (r *run) stopProject(string) error {
	if err := r.sh("ltc project stop %s", r.source.project); err != nil {
		return err
	}

	r.leaveStopped(func() error { return r.sh("ltc project start %s", r.source.project) })
	return nil
}

// leaveStopped starts the project after the next step. A start waits for the instances, so it fails if that step has switched their
// machine off or paused them. The user then repairs that, and tries again.
func (r *run) leaveStopped(start func() error) {
	r.leave(false, func() error {
		err := start()
		isHindered := r.left != nil && r.left.blocks && errors.Is(err, errRefused)
		if !isHindered {
			return err
		}

		if err := r.left.stop(); err != nil {
			return err
		}
		return start()
	})
}

// importVolume tries to import over the service's volumes, which must be refused, and then imports another one.
func (r *run) importVolume(string) error {
	must(r.t, r.sh("mkdir -p ../imported; echo imported >../imported/file"))
	for _, v := range r.volumes() {
		if r.sh("ltc volume import ../imported %s", v.VolumeKey) == nil {
			return violated(protectionLost, "an import has replaced %s without --replace", v.VolumeKey)
		}
	}
	return r.sh("ltc volume import ../imported imported.%s && ltc volume remove imported.%[1]s --yes", r.source.project)
}

// changeSettings makes the leader start its work again.
func (r *run) changeSettings(string) error {
	n := r.nextNumber()
	return r.sh("ltc cluster set --dashboard-host dashboard%d.example.com --api-allow 10.99.0.0/24,192.0.2.%d", n, n%256)
}

// closeAndOpen keeps other machines out for a moment.
func (r *run) closeAndOpen(string) error {
	if err := r.sh("ltc cluster set --bind 127.0.0.1"); err != nil {
		return err
	}

	status := r.visit(r.stranger, password)
	must(r.t, r.sh("ltc cluster set --bind 0.0.0.0"))
	if status != 0 {
		return violated(protectionLost, "a stranger gets the status %d from a closed cluster", status)
	}
	return nil
}

func (r *run) canRollBack(what string) bool {
	a := r.status().App
	switch what {
	case "project":
		return r.earlierRelease() != 0
	case "name":
		return r.formerName != "" && a.Rollout == nil
	case "data":
		hasSnapshot := a.Rollout != nil && a.Rollout.State == app.RolloutDone && a.Rollout.Data.Snapshot != "" && r.source.has("snapshots")
		return hasSnapshot && !a.RestoreUndoesRollback()
	}
	return r.earlierRevision() != 0
}

// earlierRevision returns the newest revision that isn't broken or current, or 0.
func (r *run) earlierRevision() (number uint64) {
	current := r.status().App.Revision
	revisions, _ := r.api.Revisions(r.ctx, r.source.app())
	for _, revision := range revisions {
		_, broken := revision.App.Env["BROKEN"]
		if !broken && slices.Contains(revision.App.Ports, 8080) && revision.App.Revision != current {
			number = max(number, revision.App.Revision)
		}
	}
	return number
}

func (r *run) rollBack(what string) error {
	r.forgetRevisionSettings()
	switch what {
	case "project":
		return r.rollBackProject()
	case "name": // a renamed service has no earlier revision, so the user reverts the file
		return r.renameTo(r.way, r.formerName)
	case "data":
		r.witness.allowRewind(r.snapshots[r.status().App.Rollout.Data.Snapshot], r.isVolume)
		return r.sh("ltc rollback %s --restore-data", r.source.app())
	}
	return r.sh("ltc rollback %s %d", r.source.app(), r.earlierRevision())
}

func (r *run) canBackUp(string) bool {
	return len(r.volumes()) > 0 || (r.mounted && r.source.keepsData(inProject))
}

func (r *run) backUp(string) error {
	mark := r.witness.mark()
	began := time.Now()
	if err := r.sh("ltc volumes backup %s --max-pause 1m", r.source.app()); err != nil {
		return err
	}

	all, err := r.api.VolumeBackups(r.ctx)
	r.backups = slices.DeleteFunc(all, func(b app.VolumeBackup) bool { return b.At.Before(began) })
	r.backedUp = mark
	return err
}

// restorable returns the names of the last backups of the volumes that the service still has.
func (r *run) restorable() (names []string) {
	for _, v := range r.volumes() {
		for _, b := range r.backups {
			if b.Volume == v.VolumeKey && !slices.Contains(names, b.Name) {
				names = append(names, b.Name)
			}
		}
	}
	return names
}

func (r *run) canRestore(string) bool { return len(r.restorable()) > 0 }

func (r *run) changeBackups(what string) error {
	name := fmt.Sprintf("%s/%s-%d", r.lab.Dir, what, time.Now().UnixNano())
	if what == "location" {
		return mustSucceed(r.sh("ltc volumes backups location %s", name))
	}
	return mustSucceed(r.sh("ltc volumes backups passphrase --change --save-to %s", name))
}

func (r *run) restore(string) error { return r.restoreWith(strings.Join(r.restorable(), " ")) }

func (r *run) restoreLatest(string) error { return r.restoreWith(r.source.app() + " latest") }

func (r *run) restoreWith(args string) error {
	before := r.keptStates()
	r.witness.allowRewind(r.backedUp, r.isVolume)
	if err := r.sh("ltc volumes restore --force %s", args); err != nil {
		return err
	}
	if err := errors.Join(r.inherited.stop(), r.settle()); err != nil {
		return err
	}

	if r.keptStates() <= before {
		return violated(noWayBack, "no volume or snapshot has the data that the restore has replaced")
	}
	return nil
}

// keptStates counts the volumes, and the snapshots of data that was replaced.
func (r *run) keptStates() (n int) {
	volumes, err := r.api.Volumes(r.ctx)
	must(r.t, err)
	for _, v := range volumes {
		if v.Removing {
			continue
		}
		n++
		if v.Image != nil {
			n += len(slices.DeleteFunc(v.Image.Snapshots, func(s app.Snapshot) bool { return s.Kind != app.SnapshotReplaced }))
		}
	}
	return n
}

func (r *run) sleep(mode string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if err := r.sh("ltc update --project %s --sleep-after 1s --sleep-mode %s", r.source.project, mode); err != nil {
		return err
	}

	r.witness.locked(func() { r.witness.idle = true })
	defer r.witness.locked(func() { r.witness.idle = false })
	r.leave(false, func() error { return r.sh("ltc update --project %s --sleep-after 0", r.source.project) })
	r.note("# wait until it sleeps")
	return r.await("the service sleeps", func() bool { return r.status().SleepingCount() == r.source.instances })
}
