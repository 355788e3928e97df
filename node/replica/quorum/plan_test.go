package quorum

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/store/etcd"
)

// entries returns a brain for each letter.
func entries(names string) (all []api.BrainEntry) {
	for _, c := range names {
		all = append(all, entryAt(string(c)))
	}
	return all
}

func entryAt(name string) api.BrainEntry {
	ip := "10.0.0." + string('1'+name[0]-'a')
	return api.BrainEntry{Name: name, API: ip + ":7443", Peer: ip + ":7444"}
}

// peers parses "A b C! d?": capitals vote, ! doesn't respond, and ? hasn't started.
func peers(text string) (all []etcd.Peer) {
	for word := range strings.FieldsSeq(text) {
		name := strings.ToLower(word[:1])
		all = append(all, etcd.Peer{
			Name: name, Address: entryAt(name).Peer, Learner: name == word[:1], Started: word[1:] != "?", Problem: word[1:],
		})
	}
	return all
}

func TestNextStep(t *testing.T) {
	for _, tt := range []struct {
		what, wanted, peers string
		want                step
	}{
		{"a second brain joins", "ab", "A", step{addLearner, "b"}},
		{"the second has no vote", "ab", "A b", step{}},
		{"nor while the third is starting", "abc", "A b c?", step{}},
		{"nor does the third while the second is dead", "abc", "A b! c", step{}},
		{"both have caught up", "abc", "A b c", step{promote, "b"}},
		{"the other one follows", "abc", "A B c", step{promote, "c"}},
		{"unless it has died meanwhile", "abc", "A B c!", step{remove, "b"}},
		{"three", "abc", "A B C", step{}},
		{"a dead one keeps its vote", "abcd", "A B C! d", step{}},
		{"a third learner waits", "abcd", "A b? c?", step{}},
		{"a follower is removed", "ab", "A B C", step{remove, "c"}},
		{"of two, one loses its vote", "ab", "A B", step{remove, "b"}},
		{"of four, the dead one does", "abcd", "A B! C D", step{remove, "b"}},
		{"a learner replaces a voter", "abd", "A B d", step{promote, "d"}},
		{"the leader is removed", "bc", "A B C", step{handOver, "a"}},
		{"the leader of two is removed", "b", "A b", step{promote, "b"}},
		{"and hands over", "b", "A B", step{handOver, "a"}},
		{"but not to a dead one", "b", "A b!", step{}},
		{"dead ones go first", "a", "A B C!", step{remove, "c"}},
		{"the last one", "a", "A", step{moveToFile, "a"}},
		{"no records", "", "A B C", step{}},
		{"no status", "a", "", step{}},
	} {
		if got := nextStep("a", entries(tt.wanted), peers(tt.peers)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.what, got, tt.want)
		}
	}

	moved := entries("ab")
	moved[1].Peer = "10.0.0.9:7444"
	if got := nextStep("a", moved, peers("A b?")); got != (step{remove, "b"}) {
		t.Errorf("a brain that moved before it started: got %v, want it to be added again", got)
	}
}

// Whatever is joined and removed, also halfway through an earlier change, the steps end with the wanted brains and the
// greatest odd number of votes.
func TestStepsConverge(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		leader := "a"
		wanted := entries("a")
		members := peers("A")

		take := func() bool {
			s := nextStep(leader, wanted, members)
			i := slices.IndexFunc(members, func(p etcd.Peer) bool { return p.Name == s.brain })
			switch s.action {
			case addLearner:
				members = append(members, peers(s.brain)...)
			case promote:
				members[i].Learner = false
			case remove:
				members = slices.Delete(members, i, i+1)
			case handOver:
				voters, _ := split(members)
				leader = filter(voters, func(p etcd.Peer) bool { return p.Name != leader })[0].Name
			default:
				return false
			}

			if _, learners := split(members); len(learners) > maxLearners || peerOf(members, leader).Learner {
				t.Fatalf("seed %d: %v led to %v", seed, s, members)
			}
			return true
		}

		for range 20 {
			e := entryAt(string(rune('a' + r.IntN(maxBrains))))
			if i := slices.Index(wanted, e); i < 0 && checkNewBrain(leader, e, wanted, members) == nil {
				wanted = append(wanted, e)
			} else if i >= 0 && checkRemoval(e.Name, wanted, members) == nil {
				wanted = slices.Delete(wanted, i, i+1)
			}
			for range r.IntN(4) {
				take()
			}
		}

		for steps := 0; take(); steps++ {
			if steps > 50 {
				t.Fatalf("seed %d: the steps don't end: %v", seed, members)
			}
		}

		voters, _ := split(members)
		strangers := filter(members, func(p etcd.Peer) bool { return entryOf(wanted, p.Name).Name == "" })
		if len(members) != len(wanted) || len(strangers) > 0 || len(voters) != (len(wanted)-1)|1 {
			t.Fatalf("seed %d: got %v, want %v", seed, members, wanted)
		}
	}
}

func TestCheckRemoval(t *testing.T) {
	for _, tt := range []struct{ name, wanted, peers, want string }{
		{"a", "a", "", "the only brain"},
		{"a", "abc", "A B C", ""},
		{"c", "abc", "A B C!", ""},
		{"b", "abc", "A B C!", "first repair or remove c"},
		{"b", "ab", "A b!", ""},
		{"a", "ab", "A b", ""},
		{"a", "ab", "A b?", "no other brain is healthy"},
		{"b", "ab", "A B C", ""}, // c is on its way out
	} {
		checkError(t, tt.name+" of "+tt.peers, checkRemoval(tt.name, entries(tt.wanted), peers(tt.peers)), tt.want)
	}
}

func TestCheckNewBrain(t *testing.T) {
	for _, tt := range []struct {
		e                   api.BrainEntry
		wanted, peers, want string
	}{
		{entryAt("b"), "a", "", ""},
		{entryAt("a"), "a", "", "already a brain a"},
		{entryAt("b"), "ab", "A b!", "already a brain b"},
		{entryAt("b"), "ab", "A b?", ""}, // its first attempt has failed
		{api.BrainEntry{Name: "b", API: "10.0.0.9:7443", Peer: "10.0.0.9:7444"}, "ab", "A b?", "already a brain b"},
		{entryAt("b"), "a", "A b", "until the brain that had it is removed"},
		{entryAt("d"), "abc", "A b? c!", "b and c haven't caught up"},
		{entryAt("h"), "abcdefg", "A B C D E F G", "at most 7"},
		{api.BrainEntry{Name: "x", API: "10.0.0.9:7443", Peer: "10.0.0.1:7444"}, "a", "", "a has the same address"},
		{api.BrainEntry{Name: "x", API: "10.0.0.9:7443", Peer: "10.0.0.9:0"}, "a", "", "not an address"},
		{api.BrainEntry{Name: "x", API: "evil/path", Peer: "10.0.0.9:7444"}, "a", "", "not an address"},
	} {
		checkError(t, tt.e.Name+" to "+tt.peers, checkNewBrain("a", tt.e, entries(tt.wanted), peers(tt.peers)), tt.want)
	}
}

func checkError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}
