package app

import (
	"fmt"
	"time"

	"lattice/app/human"
)

// A MemoryGrowth records that an instance's app had grown more than any other when its cell ran out of memory. The kernel may have killed
// other instances for it. The zero value means that this hasn't happened, or that the cell's version doesn't report it.
type MemoryGrowth struct {
	At         time.Time `json:"at"`          // when the cell last ran out of memory
	UsualBytes int64     `json:"usual_bytes"` // the instance's average over about a day; 0 until it has once run for a minute
	Bytes      int64     `json:"bytes"`       // its size at that moment; an estimate if the kernel killed it
}

// IsRecent reports whether the growth still needs attention, which it does for FailureWindow.
func (g MemoryGrowth) IsRecent(now time.Time) bool {
	return !g.At.IsZero() && now.Sub(g.At) < FailureWindow
}

// String describes the growth in words that follow the name of an instance.
func (g MemoryGrowth) String() string {
	if g.UsualBytes == 0 {
		return fmt.Sprintf("grew to %s, and its cell ran out of memory", human.Size(g.Bytes))
	}
	return fmt.Sprintf("grew from %s to %s, and its cell ran out of memory", human.Size(g.UsualBytes), human.Size(g.Bytes))
}
