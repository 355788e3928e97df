package clustertest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A pusher is a user with a Git repository, the real git and OpenSSH.
type pusher struct {
	t   *testing.T
	dir string
	env []string
}

// newPusher makes a key and an empty repository. If who isn't nil, the key is theirs.
func newPusher(t *testing.T, c *clustertest.Cluster, who *client.Client) pusher {
	home := t.TempDir()
	p := pusher{t: t, dir: home, env: []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + home, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=Ann", "GIT_AUTHOR_EMAIL=ann@lab", "GIT_COMMITTER_NAME=Ann", "GIT_COMMITTER_EMAIL=ann@lab",
		"GIT_SSH_COMMAND=ssh -F none -i ~/key -o IdentitiesOnly=yes -o BatchMode=yes " +
			"-o HostKeyAlias=lattice -o UserKnownHostsFile=" + home + "/hosts",
	}}

	key := p.must("ssh-keygen -q -t ed25519 -N '' -C laptop -f key; git init -q -b main work; cat key.pub; " +
		"echo 'lattice " + must(c.Info(t.Context()))(t).SSH.HostKey + "' >hosts")
	if who != nil {
		must(who.AddSSHKey(t.Context(), api.SSHKeyRequest{Key: key}))(t)
	}
	p.dir = filepath.Join(home, "work")
	return p
}

// start starts a script in a process group of its own, as a terminal does.
func (p pusher) start(script string) (cmd *exec.Cmd, output func() string) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 3*time.Minute)
	log := must(os.CreateTemp(p.t.TempDir(), ""))(p.t)
	defer log.Close()

	cmd = exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = p.dir
	cmd.Env = p.env
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	return cmd, func() string { return string(bytes.TrimSpace(must(os.ReadFile(log.Name()))(p.t))) }
}

func (p pusher) must(script string) string {
	p.t.Helper()
	cmd, output := p.start(script)
	if err := cmd.Wait(); err != nil {
		p.t.Fatalf("%s: %v\n%s", script, err, output())
	}
	return output()
}

func (p pusher) fails(script, says string) {
	p.t.Helper()
	cmd, output := p.start(script)
	if err := cmd.Wait(); err == nil || !strings.Contains(output(), says) {
		p.t.Errorf("%s: got %v, want a failure that says %q:\n%s", script, err, says, output())
	}
}

// commit commits a Compose file whose service has the variable VERSION, and returns the hash.
func (p pusher) commit(version, more string) string {
	p.t.Helper()
	return p.must(fmt.Sprintf(`echo 'services: {web: {image: cluster/shop/test, expose: [8080], environment: {VERSION: %s}}%s}' >compose.yaml
		git add .; git commit -qm 'Version %[1]s'; git rev-parse HEAD`, version, more))
}

// gate is a pair of services that holds a deploy up. See closeGate.
const gate = `, gate: {image: cluster/shop/test, command: [gate]}, late: {image: cluster/shop/test, ` +
	`depends_on: {gate: {condition: service_completed_successfully}}}`

// closeGate holds the deploys that have gate until open is called. reached waits for one of them.
func closeGate(c *clustertest.Cluster) (reached, open func()) {
	opened, arrived := make(chan struct{}), make(chan struct{}, 1)
	c.Program("gate", func(p *clustertest.Process) int {
		select {
		case arrived <- struct{}{}:
		default:
		}

		select {
		case <-opened:
		case <-p.Stopped:
		case <-p.Killed:
		}
		return 0
	})
	return func() { c.Wait("the deploy to reach its gate", func() bool { return len(arrived) > 0 }) }, sync.OnceFunc(func() { close(opened) })
}

func TestGitPush(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	if err := c.PushImage("cluster/shop/test", c.Ready.Token); err != nil {
		t.Fatal(err)
	}

	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	brain := "ssh://git@" + net.JoinHostPort(host, fmt.Sprint(must(c.Info(t.Context()))(t).SSH.Port))
	ann := newPusher(t, c, addUser(t, c, "editor", "shop").Client)
	ann.must("git remote add lattice " + brain + "/shop.git")

	runs := func(version, commit string) {
		t.Helper()
		if got := c.Status("web.shop").App.Env["VERSION"]; got != version {
			t.Fatalf("version %s runs, want %s", got, version)
		}
		if got := ann.must("git ls-remote lattice main"); !strings.HasPrefix(got, commit) {
			t.Fatalf("the remote has %q, want %s", got, commit)
		}
	}

	t.Log("from a shallow clone, as CI systems make")
	ann.commit("zero", "")
	one := ann.commit("one", "")
	ann.must("git clone -q --depth 1 file://$PWD ../shallow; git -C ../shallow push " + brain + "/shop main")
	expectAudit(t, c, "audit.request by shop-editor: git push of the commit "+app.ShortCommit(one))
	runs("one", one)
	if out := ann.must("git push lattice main"); !strings.Contains(out, "up-to-date") {
		t.Errorf("the same commit again: %s", out)
	}

	t.Log("refusals change nothing")
	ann.must("echo 'services: [' >compose.yaml; git commit -qam Broken")
	ann.fails("git push lattice main", "compose.yaml")
	ann.fails("git push lattice main:feature", "git push lattice feature:refs/heads/main")
	ann.fails("git push lattice :main", "can't be deleted")
	ann.fails("git push "+brain+"/bank/web main", "bank")
	ann.fails("git push "+brain+"/../shop main", "invalid repository")
	ann.fails(`tree=$(printf '040000 tree %s\t.git\n' $(git rev-parse HEAD^{tree}) | git mktree)
		git push lattice $(git commit-tree -p HEAD -m Hostile $tree):main`, "hasDotgit")
	stranger := newPusher(t, c, nil)
	stranger.fails("git ls-remote "+brain+"/shop", "ltc ssh-key add")
	newPusher(t, c, addUser(t, c, "editor", "bank").Client).fails("git ls-remote "+brain+"/shop", "/PROJECT/NAME")
	runs("one", one)

	t.Log("two at once")
	reached, open := closeGate(c)
	ann.commit("two", gate)
	first, firstSaid := ann.start("git push lattice main")
	reached()
	ann.must("git checkout -q -b other " + one)
	three := ann.commit("three", "")
	second, secondSaid := ann.start("git push --force lattice other:main")
	c.Wait("the second push to wait", func() bool { return strings.Contains(secondSaid(), "Waiting for another push") })
	c.Wait("the first push to show output", func() bool { return strings.Contains(firstSaid(), "remote: ") })
	open()
	if err1, err2 := first.Wait(), second.Wait(); err1 != nil || err2 != nil {
		t.Fatalf("got %v and %v:\n%s\n%s", err1, err2, firstSaid(), secondSaid())
	}
	runs("three", three)

	t.Log("Ctrl-C")
	reached, _ = closeGate(c)
	four := ann.commit("three", gate)
	push, _ := ann.start("git push lattice other:main")
	reached()
	if err := syscall.Kill(-push.Process.Pid, syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	c.Wait("the deploy to be cancelled", func() bool {
		return slices.ContainsFunc(must(c.Releases(t.Context()))(t), func(d app.Release) bool {
			return d.Commit == four && d.State == app.ReleaseCancelled
		})
	})
	runs("three", three)

	t.Log("the same commit deploys again after its apps were removed")
	for _, st := range must(c.Apps(t.Context()))(t) {
		if err := c.RemoveApp(t.Context(), st.App.Name, false); err != nil {
			t.Fatal(err)
		}
	}
	if got := ann.must("git ls-remote lattice"); got != "" {
		t.Errorf("the remote still has %s", got)
	}
	ann.must("git push lattice " + three + ":refs/heads/main")
	runs("three", three)
}

func TestGitPushAfterAFailover(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	if err := errors.Join(c.PushImage("cluster/shop/test", c.Ready.Token), c.PushImage("cluster/bank/builder", c.Ready.Token)); err != nil {
		t.Fatal(err)
	}
	ann := newPusher(t, c, c.Client)
	leader := c.Leader()
	must(0, c.Drain(t.Context(), leader.Name, 0))(t) // its cell stops with it, and couldn't end a build there
	push := "git push ssh://git@" + c.Standbys()[0].SSH + "/shop main"
	ann.commit("one", "")
	ann.must(push)

	reached, open := closeGate(c)
	ann.commit("two", gate)
	interrupted, said := ann.start(push)
	reached()
	var building atomic.Int32

	c.Program(app.HelperProgram, func(p *clustertest.Process) int {
		building.Add(1)
		defer building.Add(-1)
		_, _ = p.ReceiveBuild()
		<-p.Stopped
		return 1
	})

	newPusher(t, c, addUser(t, c, "editor", "bank").Client).start(`echo 'io.buildpacks.builder = "cluster/bank/builder"' >project.toml
		git add .; git commit -qm Endless; git push ssh://git@` + leader.SSH + "/bank main")
	c.Wait("another push to build", func() bool { return building.Load() > 0 })
	leader.Stop()
	c.Wait("its build to be cancelled", func() bool { return building.Load() == 0 })
	if interrupted.Wait() == nil {
		t.Errorf("the push has succeeded:\n%s", said())
	}

	open()
	c.Wait("the new leader to serve Git", func() bool {
		cmd, _ := ann.start("git ls-remote ssh://git@" + c.Leader().SSH + "/shop")
		return cmd.Wait() == nil
	})

	ann.must("git checkout -q --orphan other")
	ann.commit("three", "")
	ann.fails("git push ssh://git@"+c.Leader().SSH+"/shop other:main", "'-o force'")
	ann.must("git push -o force ssh://git@" + c.Leader().SSH + "/shop other:main")
	if got := c.Status("web.shop").App.Env["VERSION"]; got != "three" {
		t.Errorf("version %s runs", got)
	}
}
