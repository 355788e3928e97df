package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/oomscore"
)

// These scores decide what the kernel kills first; see package oomscore. Other apps have a score of 0.
const (
	forkOOMScore     = oomscore.Max
	leakOOMScore     = oomscore.Max - 1 // see chooseLeak; the runtime never takes the highest score away
	databaseOOMScore = -600             // for what only looks like a database
	serviceOOMScore  = -900             // for a managed database
)

// databasePorts are the standard ports of SQL Server, Oracle, MySQL and MariaDB, PostgreSQL, CouchDB, Redis and Valkey, Neo4j, InfluxDB,
// ClickHouse, Cassandra, Elasticsearch, CockroachDB and MongoDB.
var databasePorts = []int{1433, 1521, 3306, 5432, 5984, 6379, 7687, 8086, 8123, 9042, 9200, 26257, 27017}

// oomScore returns the OOM score for the processes of an instance.
func oomScore(as *wire.Assignment, img cells.Image) int {
	a := &as.App
	isDatabasePort := func(port int) bool { return slices.Contains(databasePorts, port) }
	hasDatabasePort := slices.ContainsFunc(slices.Concat(img.Ports, a.Ports), isDatabasePort)
	keepsData := len(a.Volumes) > 0 || len(img.Volumes) > 0

	switch {
	case as.Fork != "":
		return forkOOMScore
	case a.OOMScoreAdj != 0, as.Task != nil:
		return a.OOMScoreAdj
	case a.IsDatabase():
		return serviceOOMScore
	case hasDatabasePort && keepsData:
		return databaseOOMScore
	}
	return 0
}

// minFree returns the number of free bytes below which a cell counts as almost full.
func minFree(memory cells.Memory) int64 { return memory.Total / 10 }

// chooseLeak returns the container that the kernel should kill next, or the zero value to leave the choice to the kernel. The kernel
// compares processes, so for an app that leaks in many small workers, it would kill a larger process of another app again and again.
// Forks still go first, and databases last. An app with a limit is never chosen, because that memory was reserved for it.
// inShortage means that the kernel has just killed something, and all forks are being evicted.
func chooseLeak(all []containerSize, memory cells.Memory, inShortage bool) containerSize {
	hasForks := slices.ContainsFunc(all, func(c containerSize) bool { return c.isFork })
	if memory.Total == 0 || (hasForks && !inShortage) {
		return containerSize{}
	}

	candidates := slices.DeleteFunc(slices.Clone(all), func(c containerSize) bool { return c.isFork || c.isProtected })
	leak, growth := largestGrowth(candidates)

	margin := minFree(memory)
	if slices.ContainsFunc(all, func(c containerSize) bool { return c.app == leak.app && c.isJustMarked }) {
		margin = memory.Total / 5 // the kill of a small worker frees some memory before the agent hears of the kill
	}
	if slices.ContainsFunc(all, func(c containerSize) bool { return c.app == leak.app && c.isBlamed }) {
		margin = memory.Total / 2 // it has filled the cell before, and may do so again before the next measurement
	}

	isThreat := inShortage || memory.Free < margin
	if !isThreat || growth <= minGrowth(memory) {
		return containerSize{}
	}
	return leak
}

// watchForLeak calls markLeak with the last measurements. During a shortage it takes new ones, because the last ones may be
// older than those by which handleShortage has marked a leak.
func (a *Agent) watchForLeak(ctx context.Context) {
	a.shortage.mu.Lock()
	defer a.shortage.mu.Unlock()

	if a.shortage.isOngoing() {
		a.markLeak(a.currentSizes(ctx))
		return
	}
	a.markLeak(a.containerSizes(func(in *instance, _ string) int64 { return in.memory.Load().last.MemoryBytes }))
}

// markLeak gives leakOOMScore to the result of chooseLeak, and takes it from any other container. The caller holds a.shortage.mu.
func (a *Agent) markLeak(all []containerSize) {
	short := &a.shortage
	memory := a.cfg.Memory()
	if memory.Free < minFree(memory) {
		short.fullAt = time.Now()
	}

	wasFull := time.Since(short.fullAt) < shortageTime // or an app that has grown once would stay marked on a busy cell
	for i := range all {
		all[i].isJustMarked = wasFull && all[i].instance == short.marked
	}

	leak := chooseLeak(all, memory, short.isOngoing()).instance
	if former := short.marked; former != nil && former != leak {
		former.setOOMScore(*former.oomScore.Load())
	}

	short.marked = leak
	if leak != nil {
		leak.setOOMScore(leakOOMScore) // each time, because a session's processes begin with the usual score
	}
}

// restoreOOMScore gives the usual score to a container that an earlier agent has started. That agent may have marked it as a leak, or
// may have been a version that didn't protect databases.
func (in *instance) restoreOOMScore(ctx context.Context) {
	s := in.state()
	if in.oomScore.Load() != nil || !s.HasProcess() {
		return
	}

	img, err := in.agent.cfg.Runtime.ImageOf(ctx, s.GUID)
	if errors.Is(err, app.ErrNotFound) || ctx.Err() != nil {
		return
	}
	if err != nil { // the app's settings still give the right score in most cases
		in.agent.cfg.Log.Warn("can't read a container's image", "app", s.Assignment.App.Name, "err", err)
	}

	score := oomScore(s.Assignment, img)
	in.setOOMScore(score)
	in.oomScore.CompareAndSwap(nil, &score)
}

// setOOMScore changes the score of the instance's container, if it has one.
func (in *instance) setOOMScore(score int) {
	s := in.state()
	if !s.HasProcess() {
		return
	}

	if err := in.agent.cfg.Runtime.SetOOMScore(s.GUID, score); err != nil && !errors.Is(err, app.ErrNotFound) {
		in.agent.cfg.Log.Warn("can't set a container's OOM score", "app", s.Assignment.App.Name, "err", err)
	}
}
