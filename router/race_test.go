//go:build race

package router_test

// raced is true if the race detector is on, which empties sync.Pools at random.
const raced = true
