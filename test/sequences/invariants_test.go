package sequences

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/test/lab"
)

// A kind is a way to violate one of the seven invariants.
type kind string

const (
	// 1. No two writers overlap, unless the file asks for it.
	twoWriters kind = "two writers"

	// 2. Every acknowledged record is there, unless the step may lose it and said so.
	recordsLost  kind = "records lost"
	silentOrphan kind = "volume left unused in silence"
	noWayBack    kind = "replaced data not kept"

	// 3. A refused command changes nothing, and no protection disappears.
	refusalChanged kind = "refused command changed something"
	protectionLost kind = "protection lost"

	// 4. The project comes to rest, and serves if Lattice says that it does.
	noRest         kind = "no rest"
	healthyStopped kind = "healthy instance stopped first"
	pauseNoticed   kind = "failure during a backup or sleep"

	// 5. A release removes nothing that its source never set, and a failed release leaves the previous one serving.
	settingLost  kind = "setting lost"
	wrongRelease kind = "wrong release"

	// 6. A fork has its parent's records, and never changes them.
	forkFailed    kind = "fork failed"
	changedByFork kind = "parent changed through a fork"

	// 7. Log lines arrive once and in order.
	wrongLines kind = "log lines lost, doubled or reordered"
)

// A violation is the error of a step that has broken an invariant.
type violation struct {
	kind   kind
	mount  string // empty: it isn't about one mount
	detail string

	sequence sequence // up to the step that showed it
	commands []string
	output   string // of that step
}

func violated(k kind, format string, args ...any) error {
	return &violation{kind: k, detail: fmt.Sprintf(format, args...)}
}

// symptom is the same for violations that look alike.
func (v *violation) symptom() string {
	if v.mount == "" {
		return string(v.kind)
	}
	return fmt.Sprintf("%s (%s)", v.kind, v.mount)
}

func (v *violation) Error() string { return v.symptom() + ": " + v.detail }

// instructions say how to repeat the violation.
func (v *violation) instructions() string {
	return fmt.Sprintf("%v\n\nRepeat it with: make sequences REPLAY='%s'\nor by hand (see test/sequences/README.md):\n\n%s\n\n"+
		"The last step printed:\n%s\n", v, v.sequence, strings.Join(v.commands, "\n"), lastLines(v.output, 20))
}

// await waits until ok returns true. It returns a violation if that takes too long, or the witness sees one meanwhile.
func (r *run) await(what string, ok func() bool) error {
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(100 * time.Millisecond) {
		must(r.t, lab.Interrupted())
		if err := r.witness.err(); err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return violated(noRest, "waited %v in vain until %s\n%s", patience, what, r.describe())
		}
	}
	return nil
}

// describe returns what Lattice says about the project.
func (r *run) describe() string {
	out, _ := r.machines[0].Shell("/", "ltc list; ltc volumes; ltc status "+r.source.app()).CombinedOutput()
	return string(out)
}

// check ends the inherited condition, and checks what the witness can't see. While a new condition lasts, the project needn't run.
func (r *run) check() error {
	err := r.inherited.stop()
	if err == nil && r.left == nil && r.way != "" {
		err = r.settle()
		if err == nil && r.databaseRecords > 0 {
			err = r.checkDatabase()
		}
		if err == nil {
			err = errors.Join(r.checkGitContent(), r.checkSite())
		}
	}
	if errors.Is(err, errRefused) {
		return violated(noRest, "the project can't be brought back: %v", err)
	}
	if err != nil {
		return err
	}

	for protection := range r.protections {
		if r.trespass(protection) == http.StatusOK {
			return violated(protectionLost, "the route has lost its %s, and is open", protection)
		}
		if a := r.status().App; a.HasBypass() {
			return violated(protectionLost, "the ports %v bypass the %s", a.PortRoutes, protection)
		}
	}
	return r.checkSettings()
}

// settle waits until all instances run, have shown their records to the witness, and serve. It does what Lattice leaves to the user.
func (r *run) settle() error {
	var failure error
	var unrest string
	since := time.Now()
	err := r.await("the project is at rest", func() bool {
		failure = errors.Join(r.unpauseAgain(), r.intervene())
		if failure != nil {
			return true
		}

		var instances int
		instances, unrest = r.running()
		reports := r.witness.heardSince(since)
		switch {
		case unrest != "":
			since = time.Now()
		case len(reports) != instances:
			unrest = fmt.Sprintf("%d instances are said to run, but %d write", instances, len(reports))
			if len(reports) > instances {
				since = time.Now()
			}
		case r.visit(r.visitor, password) != http.StatusOK:
			unrest = "it is said to run, but doesn't serve"
		default:
			r.witness.confirm(reports)
			r.crashed.Store(false)
			r.paused = nil
		}

		return unrest == ""
	})

	if v, ok := errors.AsType[*violation](err); ok && v.kind == noRest {
		v.detail = unrest + ": " + v.detail
	}
	return errors.Join(err, failure)
}

// running returns how many instances Lattice says are running, or else why the project isn't at rest.
func (r *run) running() (instances int, unrest string) {
	apps, errApps := r.api.Apps(r.ctx)
	volumes, errVolumes := r.api.Volumes(r.ctx)
	if err := errors.Join(errApps, errVolumes); err != nil {
		return 0, err.Error()
	}
	if apps = r.withoutForks(withoutDatabases(apps)); len(apps) != len(r.source.uses()) {
		return 0, "the apps aren't those of the file"
	}

	for _, st := range apps {
		want := st.App.Instances
		unready := slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Unready || in.NotListening })
		if isUpdating(st) || unready || len(st.Instances) != want || st.RunningRevision(st.App.Revision) != want {
			return 0, st.App.Name + " isn't ready"
		}
		instances += want
	}

	for _, v := range volumes {
		converting := v.Policy.Snapshots && v.Image == nil
		if v.State == app.VolumeInUse && (converting || v.Leaving || v.CellUnavailable) {
			return 0, v.VolumeKey.String() + " isn't ready"
		}
	}
	return instances, ""
}

func isUpdating(st app.Status) bool { return st.App.Rollout != nil && !st.App.Rollout.Ended() }

// intervene does what a user has to do after a broken version or a crash.
func (r *run) intervene() error {
	st := r.status()
	if isUpdating(st) {
		return nil
	}
	if _, waits := st.WaitsForData(); waits {
		return r.sh("ltc rollback %s --keep-data", st.App.Name)
	}
	if _, broken := st.App.Env["BROKEN"]; broken { // no running version was there to go back to
		return r.deploy(r.way, r.source)
	}
	return r.skipBackoff(st)
}

// configuration returns what a refused command must leave alone, with a line for each app and each volume that an app has.
func (r *run) configuration() (lines []string) {
	apps, err := r.api.Apps(r.ctx)
	must(r.t, err)
	for _, st := range r.withoutForks(apps) {
		text, err := json.Marshal([]any{st.App.Spec, st.App.Instances, st.App.Routing})
		must(r.t, err)
		lines = append(lines, fmt.Sprintf("app %s, revision %d: %s", st.App.Name, st.App.Revision, text))
	}
	for _, v := range r.volumes() {
		lines = append(lines, fmt.Sprint("volume ", v.VolumeKey, " ", v.ID))
	}

	slices.Sort(lines)
	return lines
}

func (r *run) checkUnchanged(before []string) error {
	after := r.configuration()
	if slices.Equal(before, after) {
		return nil
	}
	return violated(refusalChanged, "before:\n%s\nafter:\n%s", strings.Join(before, "\n"), strings.Join(after, "\n"))
}

// The password of protected routes, and its hash.
const (
	password     = "password"
	passwordHash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="
)

// visit requests the service's URL from a host, and returns the status code, or 0 without an answer.
func (r *run) visit(from *lab.Host, password string) int { return r.visitPath(from, password, "/") }

func (r *run) visitPath(from *lab.Host, password, path string) int {
	resp := r.request(from, password, fmt.Sprintf("%s-%s.lattice.localhost%s", r.source.service, r.source.project, path))
	if resp == nil {
		return 0
	}
	return resp.StatusCode
}

// request returns the first answer for a host and a path, without its body, or nil.
func (r *run) request(from *lab.Host, password, target string) *http.Response {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return from.Dial(ctx, network, r.machines[0].Addr+":80")
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := client.Get(fmt.Sprintf("http://ann:%s@%s", password, target))
	if err != nil {
		return nil
	}

	resp.Body.Close()
	return resp
}

// trespass is a visit that only the given protection turns away.
func (r *run) trespass(protection string) int {
	if protection == "password" {
		return r.visit(r.visitor, "guess")
	}
	return r.visit(r.stranger, password)
}
