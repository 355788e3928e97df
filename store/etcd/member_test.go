package etcd_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/internal/diskspace/disktest"
	"lattice/store/etcd"
	"lattice/test/tier"
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want one with %q", err, text)
	}
}

func (b *brain) awaitProblem(text string) {
	b.c.t.Helper()
	eventually(b.c.t, "the problem "+text, func() error {
		if st, _ := b.Status(); !strings.Contains(st.Problem, text) {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
}

func TestGrowAndShrink(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 1)
	ctx := t.Context()
	a := c.brains[0]
	term := a.campaign()
	b, third := c.add(t.TempDir()), c.add(t.TempDir()) // two at once
	check(t, term.Commit(batch("k/1", "while two learners are missing")))
	check(t, a.AddLearner(ctx, "b", b.currentAddress()))
	wantError(t, a.AddLearner(ctx, "b", "127.0.0.1:1"), "already a member")
	wantError(t, a.AddLearner(ctx, "d", b.currentAddress()), "already a member")
	wantError(t, a.AddLearner(ctx, "d", "no port"), "an address with a port")
	wantError(t, a.Promote(ctx, "b"), "hasn't finished joining")
	wantError(t, a.Remove(ctx, "a"), "no other brain has a vote")

	b.start()
	third.start().awaitValues(batch("k/1", "while two learners are missing"))
	c.promoteAll()
	written := b.Written()
	check(t, term.Commit(batch("k/1", "three")))
	await(t, "the follower to notice the commit", written)

	third.crash()
	wantError(t, a.Remove(ctx, "b"), "first repair or remove c")
	check(t, a.Remove(ctx, "c"))
	check(t, a.Remove(ctx, "c"))
	await(t, "a removed member that returns to end", third.start().ended)

	b.standBy()
	check(t, a.Remove(ctx, "a"))
	await(t, "the term to end", term.Lost())
	await(t, "the removed leader to end", a.ended)
	for _, removed := range []*brain{a, third} {
		if err := removed.stop(); !errors.Is(err, etcd.ErrRemoved) {
			t.Errorf("%s: Run returned %v, want ErrRemoved", removed.cfg.Name, err)
		}
	}
	b.crash()
	term = b.start().campaign()
	check(t, term.Commit(batch("k/2", "alone")))
	wantValues(t, term, "", batch("k/1", "three", "k/2", "alone"))
}

func TestATermThatBeginsAtOnceLasts(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	a := newCluster(t, 1).brains[0]
	for range 5 { // a sole voter can read before it has applied anything as the leader
		a.crash()
		term := a.start().campaign()
		for range 3 {
			check(t, term.Commit(batch("k/1", "x")))
			time.Sleep(20 * time.Millisecond)
		}
	}
}

func TestANewTermFencesTheOldOne(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	a := newCluster(t, 1).brains[0]

	// Raft's leader stays the same, so only the leader's key can tell these apart.
	first := a.campaign()
	second := a.campaign()
	third := a.campaign()
	wantError(t, first.Commit(batch("k/1", "stale")), "another term has begun")
	wantError(t, second.Confirm(t.Context()), "another term has begun")
	await(t, "the fenced term to end", first.Lost())
	wantValues(t, third, "", nil)
	a.crash()
	data, err := etcd.Read(t.Context(), a.cfg.Dir, nil)
	check(t, errors.Join(err, sameValues(data.Values, nil)))
}

func TestALeaderThatIsCutOffChangesNothing(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 3)
	old, oldTerm := c.elect(c.brains...)
	check(t, oldTerm.Commit(batch("k/1", "before")))
	c.isolate(old)
	began := time.Now()
	stale := make(chan error, 2)
	go func() { stale <- oldTerm.Commit(batch("k/1", "stale")) }()
	go func() { stale <- oldTerm.Confirm(t.Context()) }()
	_, term := c.elect(c.others(old)...)
	check(t, term.Commit(batch("k/2", "after")))
	t.Logf("changes worked again after %v", time.Since(began))
	await(t, "the old term to end", oldTerm.Lost())
	if first, second := <-stale, <-stale; first == nil || second == nil {
		t.Error("the old leader has committed, or confirmed its term")
	}
	old.awaitPeer(c.others(old)[0], func(p etcd.Peer) bool { return p.Problem == "it doesn't respond" })

	c.heal()
	old.awaitValues(batch("k/1", "before", "k/2", "after"))
	check(t, term.Confirm(t.Context())) // its return causes no election
}

func TestATermEndsIfTheMemberHangsOrDies(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	a := newCluster(t, 1).brains[0]
	term := a.campaign()
	check(t, term.Commit(batch("k/1", "kept")))
	a.signal(syscall.SIGSTOP)
	await(t, "the term to end", term.Lost())
	a.signal(syscall.SIGKILL)
	wantValues(t, a.campaign(), "", batch("k/1", "kept"))
}

func TestTheLeadershipLeavesABrainThatDoesNotWantIt(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 3)
	leader, term := c.elect(c.brains...)
	check(t, term.Close())
	c.others(leader)[1].campaign()
}

func TestAMemberThatStopsHandsOver(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 2) // so that the other one could never win an election
	leader, _ := c.elect(c.brains...)
	other := c.others(leader)[0]
	_, changed := other.Status()
	stopped := make(chan struct{})
	go func() { _ = leader.stop(); close(stopped) }()
	for st := (etcd.Status{}); st.Leader != other.cfg.Name; st, changed = other.Status() {
		await(t, "the other member to lead", changed)
	}
	<-stopped
}

func TestFullDisks(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := emptyCluster(t)
	for range 3 {
		c.add(filepath.Join(disktest.New(t, 100), "etcd")).start()
	}
	first, _ := c.promoteAll().elect(c.brains...)
	freeFirst := disktest.Fill(t, first.cfg.Dir, 0)
	leader, term := c.elect(c.others(first)...)

	// The member has to grow its file, and can't.
	large := batch("k/large", strings.Repeat("x", 1<<20))
	check(t, term.Commit(large))
	first.awaitProblem("no space left")

	free := disktest.Fill(t, leader.cfg.Dir, 8<<20)
	_ = term.Close()
	third := c.others(first)[0]
	if third == leader {
		third = c.others(first)[1]
	}
	term = third.campaign()
	third.awaitPeer(leader, func(p etcd.Peer) bool { return p.Problem == "its disk is nearly full" })
	err := term.Commit(batch("k/refused", "x"))
	wantError(t, err, "free some space on")
	if !errors.Is(err, app.ErrDiskFull) {
		t.Fatalf("got %v, want ErrDiskFull", err)
	}
	check(t, term.Commit(map[string][]byte{"k/large": nil}))

	freeFirst()
	free()
	c.awaitHealthy(c.brains...)
	check(t, term.Commit(batch("k/1", "room")))
	first.awaitValues(batch("k/1", "room"))
}

func TestAMemberFollowsItsAddress(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 3)
	moved := c.brains[2]
	moved.crash()
	moved.move()
	moved.start()
	c.brains[1].awaitPeer(moved, func(p etcd.Peer) bool { return p.Address == moved.currentAddress() && p.Problem == "" })
}

func TestAMemberThatHasLostItsDataStaysOut(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	b := newCluster(t, 3).brains[1]
	b.crash()
	check(t, os.RemoveAll(b.cfg.Dir))
	b.start().awaitProblem("ltc brain remove b")
}

func TestOnlyBrainsCanTalkToAMember(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := emptyCluster(t)
	c.direct = true
	c.grow(1)
	stranger := c.add(t.TempDir())
	other, err := auth.NewPeer(newKey(t), "b")
	check(t, err)
	stranger.cfg.TLS.Certificate = other.Certificate
	stranger.cfg.TLS.Key = []byte(other.Key)
	stranger.start().awaitProblem("/members")

	for range 600 {
		conn, err := net.Dial("tcp", c.brains[0].cfg.Listen)
		check(t, err)
		defer conn.Close()
	}
	next := c.add(t.TempDir()).start() // connections are accepted in order, so the member has then seen all of them
	c.brains[0].awaitPeer(next, func(p etcd.Peer) bool { return p.Started })
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.brains[0].PID()))
	check(t, err)
	if len(open) > 300 {
		t.Errorf("strangers have made the member open %d files", len(open))
	}
}

func TestOpenRefusesADirectoryInUse(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	_, err := etcd.Open(newCluster(t, 1).brains[0].cfg)
	wantError(t, err, "already running")
}

// files returns the sizes and times of all files below dir.
func files(t *testing.T, dir string) (list string) {
	paths, err := filepath.Glob(filepath.Join(dir, "member", "*", "*"))
	check(t, err)
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			list += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
	}
	return list
}

func TestAnIdleClusterWritesNothing(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 3)
	_, term := c.elect(c.brains...)
	check(t, term.Commit(batch("k/1", "x")))

	all := func() (list string) {
		for _, b := range c.brains {
			list += files(t, b.cfg.Dir)
		}
		return list
	}

	eventually(t, "six seconds without a write", func() error { // etcd first records its version, after up to four
		before := all()
		for range 6 {
			check(t, term.Confirm(t.Context()))
			time.Sleep(time.Second)
		}
		if after := all(); after != before || after == "" {
			return fmt.Errorf("before:\n%safter:\n%s", before, after)
		}
		return nil
	})
}

func TestOldValuesAreDropped(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 1)
	a := c.brains[0]
	term := a.campaign()
	value := strings.Repeat("x", 40<<10)
	for range 1200 { // 47 MiB, and more entries than the log keeps
		check(t, term.Commit(batch("k/1", value)))
	}

	want := batch("k/1", "last", "k/2", value)
	check(t, term.Commit(want))
	info, err := os.Stat(filepath.Join(a.cfg.Dir, "member/snap/db"))
	check(t, err)
	if info.Size() > 33<<20 {
		t.Errorf("the database has %d MiB", info.Size()>>20)
	}

	b := c.add(t.TempDir()).start() // needs a snapshot
	b.awaitValues(want)
	for _, stopped := range []*brain{b, a} {
		stopped.crash()
		data, err := etcd.Read(t.Context(), stopped.cfg.Dir, nil)
		check(t, errors.Join(err, sameValues(data.Values, want)))
	}
}

func TestReadHasWhatTheSurvivorDoesNotKnowToBeCommitted(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t, 2)
	leader, term := c.elect(c.brains...)
	survivor := c.others(leader)[0]
	check(t, term.Commit(batch("k/1", "deleted", "k/2", "applied")))
	survivor.awaitValues(batch("k/1", "deleted", "k/2", "applied"))

	// The survivor stores the entry, but never learns the result. Had its answer arrived, the commit would have succeeded.
	c.cutLink(survivor, leader)
	began := time.Now().Truncate(time.Second)
	wantError(t, term.Commit(map[string][]byte{"k/1": nil, "k/3": []byte("only in the log"), "k/4": {}}), "")
	survivor.awaitValues(batch("k/1", "deleted", "k/2", "applied"))
	leader.crash()
	survivor.crash()

	before := files(t, survivor.cfg.Dir)
	data, err := etcd.Read(t.Context(), survivor.cfg.Dir, nil)
	check(t, errors.Join(err, sameValues(data.Values, batch("k/2", "applied", "k/3", "only in the log", "k/4", ""))))
	if data.Changed.Before(began) || fmt.Sprint(data.Members) != "[a b]" {
		t.Errorf("changed at %v with members %v, want %v and [a b]", data.Changed, data.Members, began)
	}
	if after := files(t, survivor.cfg.Dir); after != before {
		t.Errorf("Read has changed the files from\n%sto\n%s", before, after)
	}
	_, err = etcd.Read(t.Context(), t.TempDir(), nil)
	wantError(t, err, "read etcd's data")
}

func TestTheMemberEndsWithItsBrain(t *testing.T) {
	tier.Integration(t)
	if dir := os.Getenv("BRAIN_DIR"); dir != "" {
		a := emptyCluster(t).add(dir).start()
		check(t, a.campaign().Commit(batch("k/1", "kept")))
		a.signal(syscall.SIGTERM) // is ignored, since systemd sends it to all processes at once
		check(t, a.campaign().Confirm(t.Context()))
		check(t, syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}

	t.Parallel()
	dir := t.TempDir()
	brain := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	brain.Env = append(os.Environ(), "BRAIN_DIR="+dir, "TMPDIR="+t.TempDir())

	out, err := brain.CombinedOutput()
	if !strings.Contains(fmt.Sprint(err), "killed") || strings.Contains(string(out), "started again") {
		t.Fatalf("the brain has failed, or its member was restarted: %v\n%s", err, out)
	}

	eventually(t, "the member to release its lock", func() error {
		data, err := etcd.Read(t.Context(), dir, nil)
		return errors.Join(err, sameValues(data.Values, batch("k/1", "kept")))
	})
}
