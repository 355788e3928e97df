package cluster_test

import (
	"slices"
	"testing"

	"lattice/cluster"
)

// A node that has had no contact yet must answer packets and connections, and keep what it was told meanwhile.
func TestSolitudeEndsAtFirstContact(t *testing.T) {
	a := start(t, cluster.Config{Name: "a"})
	b := start(t, cluster.Config{Name: "b"})
	c := start(t, cluster.Config{Name: "c"})
	must(t, c.SetMeta(cluster.Meta{Cell: "changed"}))
	if !a.Solitary() || !b.Solitary() || !c.Solitary() {
		t.Fatal("a node gossips before its first contact")
	}

	for try := 0; !a.Answers(cluster.Member{Name: "b", Address: b.Addr()}); try++ { // a busy machine may need more than 200 ms
		if try == 100 {
			t.Fatal("b doesn't answer a ping")
		}
	}

	must(t, a.ask(c.Addr()))
	a.wait(t, "c with its meta", func() bool {
		return slices.ContainsFunc(a.Members(), func(m cluster.Member) bool { return m.Meta.Cell == "changed" })
	})
	if a.Solitary() || b.Solitary() || c.Solitary() {
		t.Error("a node doesn't gossip after its first contact")
	}
}
