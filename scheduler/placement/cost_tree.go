package placement

import "math"

// excluded is the cost of a cell that must not be used. It is higher than any other.
const excluded = math.MaxUint64

// A resourceVector holds a cell's free resources or an instance's needs. The type is smaller than app.Resources, as
// trees have many.
type resourceVector struct{ memory, disk, cpu, containers int32 }

// covers reports whether r is enough for need.
func (r resourceVector) covers(need resourceVector) bool {
	return r.memory >= need.memory && r.disk >= need.disk && r.cpu >= need.cpu && r.containers >= need.containers
}

// max returns the maximum of each resource. There may be no single cell with all of it.
func (r resourceVector) max(o resourceVector) resourceVector {
	return resourceVector{max(r.memory, o.memory), max(r.disk, o.disk), max(r.cpu, o.cpu), max(r.containers, o.containers)}
}

// A costTree finds the cheapest cell with enough free resources in logarithmic time, as a
// rule. Cells are its leaves, and each inner node has the lowest cost and the maximum of
// free resources of the leaves below.
type costTree struct {
	leaves int        // a power of two
	nodes  []costNode // nodes[1] is the root, nodes[leaves:] are the leaves
}

type costNode struct {
	cost uint64
	free resourceVector
}

func newCostTree(size int) *costTree {
	t := &costTree{leaves: 1}
	for t.leaves < size {
		t.leaves *= 2
	}
	t.nodes = make([]costNode, 2*t.leaves)
	for i := range t.nodes {
		t.nodes[i].cost = excluded
	}
	return t
}

// build computes the inner nodes after the leaves have been written.
func (t *costTree) build() {
	for n := t.leaves - 1; n > 0; n-- {
		t.nodes[n] = t.combine(n)
	}
}

// combine computes an inner node from its two children.
func (t *costTree) combine(n int) costNode {
	l, r := &t.nodes[2*n], &t.nodes[2*n+1]
	return costNode{min(l.cost, r.cost), l.free.max(r.free)}
}

// set replaces the leaf at node n and updates the nodes above.
func (t *costTree) set(n int, v costNode) {
	t.nodes[n] = v
	for n /= 2; n > 0; n /= 2 {
		v = t.combine(n)
		if t.nodes[n] == v {
			return
		}
		t.nodes[n] = v
	}
}

// cheapest returns the node of the cheapest leaf below n that has enough free resources
// and costs less than bound; 0 if there is none. Of equal leaves the leftmost wins.
func (t *costTree) cheapest(n int, need resourceVector, bound uint64) int {
	if node := &t.nodes[n]; node.cost >= bound || !node.free.covers(need) {
		return 0
	}
	if n >= t.leaves {
		return n
	}

	l, r := 2*n, 2*n+1
	if t.nodes[l].cost <= t.nodes[r].cost {
		found := t.cheapest(l, need, bound)
		if found != 0 {
			bound = t.nodes[found].cost
		}
		if other := t.cheapest(r, need, bound); other != 0 {
			return other
		}
		return found
	}

	found := t.cheapest(r, need, bound)
	if found != 0 {
		bound = t.nodes[found].cost + 1 // an equal leaf on the left is preferred
	}
	if other := t.cheapest(l, need, bound); other != 0 {
		return other
	}
	return found
}
