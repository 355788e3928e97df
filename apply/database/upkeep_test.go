package database

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// TestArchiveOverWeeks runs rounds as the leader does, with random amounts of WAL and of free space.
func TestArchiveOverWeeks(t *testing.T) {
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		var files Archive
		head, bases := 20, 0
		lastShrunk := second(0)
		for now := 3600; now < 21*86400; now += 3600 {
			next := head + random.IntN(3)*random.IntN(40)
			for segment := head / 16; segment < next/16; segment++ {
				files = append(files, wal(segment, now-5))
			}
			if head = next; head%16 != 0 {
				files = append(files.Without(Archive{partial(head, now)}), partial(head, now))
			}
			files = append(files, span("a", 0, now, head))

			inv := Inventory{Files: files, Head: uint64(head) << 20, FreeBytes: 1 << 40, series: "abc-00000001"}
			if random.IntN(300) == 0 {
				inv.FreeBytes = random.Int64N(100 << 20)
			}
			u := inv.Plan(second(now), 0, 0)
			since := second(now).Add(-app.RecoveryWindow)
			kept := files.Without(u.Remove)
			if was, is := inSeconds(files.Windows().Since(since)), inSeconds(kept.Windows().Since(since)); was != is && !u.HasShrunk {
				t.Fatalf("seed %d: the window %s has become %s without a word", seed, was, is)
			}
			if room := (inv.FreeBytes + files.Bytes()) / 2; (kept.Bytes() > room && !u.Pause) || u.HasGap {
				t.Fatalf("seed %d: %d bytes are kept of %d, and the gap is %t", seed, kept.Bytes(), room, u.HasGap)
			}

			if u.HasShrunk {
				lastShrunk = second(now)
			}
			if isSettled := since.After(lastShrunk.Add(2 * time.Hour)); isSettled && !kept.Windows().Contains(since) {
				t.Fatalf("seed %d: at %d, the window is only %s", seed, now, inSeconds(kept.Windows()))
			}

			files = kept
			if u.BaseBytes > 0 {
				bases++
				files = append(files, base(head/16, now+1, head/16*16+17))
				files = append(files, wal(head/16, now))
				head = head/16*16 + 17
			}
		}
		if oldest := files.Only(BaseFile)[0]; bases > 20 || oldest.at.Before(second(6*86400)) {
			t.Errorf("seed %d: %d base backups were taken, and the oldest is from %v", seed, bases, oldest.at)
		}
	}
}

func TestPlan(t *testing.T) {
	const day, week = 86400, 7 * 86400
	const mib = 1 << 20
	older := Archive{base(1, 10, 33), wal(1, 9), wal(2, 50)}
	newer := Archive{base(3, 70, 65), wal(3, 69), partial(66, 90)}
	late := Archive{base(9, 99, 150)}
	afterGap := Archive{partial(99, 95)}
	both := slices.Concat(older, newer)
	mistake := Archive{base(1, 10, 33), wal(1, 9), wal(2, 50), wal(3, 95), wal(4, 96), wal(5, 97)}

	for name, c := range map[string]struct {
		files                       Archive
		now, head                   int // seconds and MiB
		freeMiB, maxMiB, reserveMiB int64
		baseFrom                    uint64
		isPaused                    bool
		remove                      Archive
		want                        string
	}{
		"new":                  {files: Archive{partial(20, 5)}, head: 20, remove: Archive{partial(20, 5)}, want: "base"},
		"during its base":      {files: Archive{wal(0, 1), partial(20, 5)}, head: 20, baseFrom: 18 * mib, remove: Archive{wal(0, 1)}},
		"within the window":    {files: both, now: day, head: 66},
		"with an older tail":   {files: append(Archive{partial(65, 80)}, both...), head: 66, remove: Archive{partial(65, 80)}},
		"needs the older base": {files: both, now: week + 69, head: 66},
		"past the older base":  {files: both, now: week + 71, head: 66, remove: older},
		"idle for a year":      {files: newer, now: 365 * day, head: 66},
		"over its bound":       {files: both, head: 66, maxMiB: 4, remove: older, want: "shrunk"},
		"one base is too much": {files: newer, head: 66, maxMiB: 2},
		"half of its bound":    {files: mistake, now: day, head: 96, freeMiB: 14, want: "base"},
		"the slot was lost":    {files: slices.Concat(afterGap, newer), head: 99, remove: afterGap, want: "base gap"},

		"the disk fills":             {files: both, now: 2 * day, head: 66, freeMiB: 4, remove: older, want: "shrunk"},
		"a base follows the mistake": {files: both, head: 66, freeMiB: 4, want: "pause"},
		"larger than the free space": {files: mistake, head: 96, freeMiB: 3, want: "pause"},
		"less than the reserve":      {files: mistake, head: 96, freeMiB: 15, reserveMiB: 16, want: "pause"},
		"no room for the next base":  {files: mistake, head: 200, freeMiB: 7, isPaused: true, want: "pause"},
		"room for the next base":     {files: mistake, head: 200, freeMiB: 12, isPaused: true},
		"a base without its WAL":     {files: slices.Concat(late, mistake), head: 200, isPaused: true, remove: late},

		"a part is needed": {files: mistake, head: 96, freeMiB: 6, reserveMiB: 16, remove: mistake[4:], want: "pause shrunk urgent"},
		"all is needed":    {files: mistake, head: 96, freeMiB: 1, reserveMiB: 16, remove: mistake, want: "pause shrunk urgent"},
	} {
		now := cmp.Or(c.now, 100)
		inv := Inventory{Head: uint64(c.head) * mib, FreeBytes: cmp.Or(c.freeMiB, 1<<20) * mib, series: "abc-00000001"}
		inv.reserve = c.reserveMiB * mib
		inv.isPaused = c.isPaused
		inv.Files = append(slices.Clone(c.files), span("a", 0, now, c.head))
		u := inv.Plan(second(now), c.maxMiB*mib, c.baseFrom)

		var got []string
		words := map[string]bool{"base": u.BaseBytes > 0, "gap": u.HasGap, "pause": u.Pause, "shrunk": u.HasShrunk, "urgent": u.IsUrgent}
		for word, is := range words {
			if is {
				got = append(got, word)
			}
		}
		slices.Sort(got)
		if !slices.Equal(u.Remove, c.remove) || strings.Join(got, " ") != c.want {
			t.Errorf("%s: removes %v, and has %v, want %q", name, u.Remove.Names(), got, c.want)
		}
		if waits := len(u.DuringRestore().Remove) < len(u.Remove); waits != (u.HasShrunk && !u.IsUrgent) {
			t.Errorf("%s: during a restore, it removes %v", name, u.DuringRestore().Remove.Names())
		}
	}
}

// TestArchiveOnASmallDisk runs rounds on a disk that other data fills and leaves at random.
func TestArchiveOnASmallDisk(t *testing.T) {
	const hour, mib = 3600, 1 << 20
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 0))
		var files Archive
		var u Upkeep
		segment, disk := 1, int64(400*mib)
		for now := hour; now < 12*24*hour; now += hour {
			if random.IntN(30) == 0 {
				disk = files.Bytes() + random.Int64N(100*mib)
			}
			if now > 11*24*hour {
				disk = 1 << 40
			}

			written := 1 + random.IntN(2) + 40*(random.IntN(50)/49)
			if !u.Pause {
				for i := range written {
					files = append(files, wal(segment+i, now-5))
				}
				files = append(files, span("a", 0, now, (segment+written)*16))
			}
			segment += written
			disk = max(disk, files.Bytes())

			inv := Inventory{Files: files, Head: uint64(segment) * 16 * mib, FreeBytes: disk - files.Bytes(), series: "abc-00000001"}
			inv.reserve = 16 * mib
			inv.isPaused = u.Pause
			u = inv.Plan(second(now), 0, 0)
			kept := files.Without(u.Remove)

			lastDay := second(now).Add(-undoTime)
			if was, is := inSeconds(files.Windows().Since(lastDay)), inSeconds(kept.Windows().Since(lastDay)); was != is && !u.IsUrgent {
				t.Fatalf("seed %d: the last day had %s, and has %s", seed, was, is)
			}
			if free := disk - kept.Bytes(); (free < inv.reserve/2 && kept.Bytes() > 0) || (free < kept.Bytes() && !u.Pause) {
				t.Fatalf("seed %d: %d bytes are left beside %d, and the pause is %t", seed, free, kept.Bytes(), u.Pause)
			}
			inv.Files = kept
			if now > 11*24*hour+4*hour && !inv.IsCurrent() {
				t.Fatalf("seed %d: it hasn't resumed, and has %s", seed, inSeconds(kept.Windows()))
			}

			files = kept
			if u.BaseBytes >= mib {
				files = append(files, base(segment, now+1, segment*16+1))
			}
		}
	}
}
