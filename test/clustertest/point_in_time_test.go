package clustertest_test

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply/database"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// The WAL of a databaseCluster is one growing segment, with a line for each write: its time, and then all rows.

const walTime = "2006-01-02 15:04:05.000000"

// logWrite adds to the WAL beside the file with the rows.
func logWrite(rowsFile, rows string) error {
	wal, _ := os.ReadFile(rowsFile + ".wal")
	return os.WriteFile(rowsFile+".wal", fmt.Appendf(wal, "%s%s\n", time.Now().UTC().Format(walTime), rows), 0o600)
}

// runArchiveCommand is the script for point-in-time recovery. isKnown is false for other commands.
func (c *databaseCluster) runArchiveCommand(p *clustertest.Process) (isKnown bool, err error) {
	if len(p.Args) < 5 {
		return false, nil
	}
	rowsFile := rowsIn(p, dataDir)
	archive := filepath.Join(filepath.Dir(rowsFile), app.ArchiveDir)
	received := filepath.Join(filepath.Dir(rowsFile), "received")
	filesIn := func(dir string) string {
		if strings.HasPrefix(dir, app.UpgradeDir) {
			return filepath.Join(filepath.Dir(rowsIn(p, app.UpgradeDir)), app.ArchiveDir)
		}
		return received
	}

	function, args := p.Args[4], p.Args[5:]
	switch function {
	case "archive_wal", "take_base":
		return true, c.archive(p, rowsFile, archive, function == "take_base", args)
	case "list_archive":
		listArchive(p, filesIn(args[0]))
	case "remove_files":
		for _, name := range readNames(p) {
			_ = os.Remove(filepath.Join(archive, name))
		}
	case "stop_archiving":
		err = os.RemoveAll(archive)
	case "print_files":
		err = printFiles(p, archive)
	case "begin_recovery":
		err = receiveFiles(p, received)
	case "recover":
		err = c.replay(p, rowsFile, filesIn(args[0]), args[1])
	case "finish_recovery":
		err = os.RemoveAll(received)
	default:
		return false, nil
	}
	return true, err
}

func readNames(p *clustertest.Process) []string {
	names, _ := io.ReadAll(p)
	return strings.Fields(string(names))
}

func listArchive(p *clustertest.Process, dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		p.Println("file 1", e.Name())
		names = append(names, e.Name())
	}
	return names
}

func (c *databaseCluster) archive(p *clustertest.Process, rowsFile, dir string, isBase bool, args []string) error {
	if c.badArchive.Load() {
		return io.ErrShortWrite
	}
	if _, err := os.Stat(rowsFile + ".wal"); err != nil { // an upgrade or a restore has filled the volume
		rows, _ := os.ReadFile(rowsFile)
		_ = logWrite(rowsFile, string(rows))
	}

	wal, _ := os.ReadFile(rowsFile + ".wal")
	head := 16<<20 + len(wal)
	const segment = "abc-000000010000000000000001"
	name := fmt.Sprintf("%s/%s-%d-%X", dir, segment, time.Now().Unix(), head)
	_ = os.MkdirAll(dir, 0o700)
	if isBase {
		return os.WriteFile(name+".base.gz", nil, 0o600)
	}

	tenure, isPaused := args[0], args[2] == "true"
	p.Println("server abc-00000001", head, 1000, 1<<30-c.ballastKiB.Load())
	defer listArchive(p, dir)
	if isPaused {
		p.Println("paused")
		return nil
	}

	from := fmt.Sprint(time.Now().Unix())
	if spans, _ := filepath.Glob(dir + "/*-" + tenure + ".span"); len(spans) > 0 {
		from = strings.Split(filepath.Base(spans[0]), "-")[4]
	}
	if same, _ := filepath.Glob(fmt.Sprintf("%s/*-%X.wal.gz", dir, head)); len(same) == 0 {
		_ = os.WriteFile(name+".wal.gz", wal, 0o600)
	}
	return os.WriteFile(name+"-"+from+"-"+tenure+".span", nil, 0o600)
}

func printFiles(p *clustertest.Process, dir string) error {
	var packed bytes.Buffer
	w := tar.NewWriter(&packed)
	for _, name := range readNames(p) {
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))})
		_, _ = w.Write(content)
	}
	err := w.Close()
	p.Println(packed.String())
	return err
}

func receiveFiles(p *clustertest.Process, dir string) error {
	_ = os.MkdirAll(dir, 0o700)
	for r := tar.NewReader(p); ; {
		header, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		content, _ := io.ReadAll(r)
		_ = os.WriteFile(filepath.Join(dir, header.Name), content, 0o600)
	}
}

// replay passes through all rows of the WAL, as a server would that resumed a recovery.
func (c *databaseCluster) replay(p *clustertest.Process, rowsFile, dir, until string) error {
	files := database.ParseArchive(readNames(p))
	wal, err := os.ReadFile(filepath.Join(dir, files[len(files)-1].Name))
	_ = os.WriteFile(rowsFile, []byte("half replayed"), 0o600)
	if err != nil || !p.Sleep(time.Second+time.Duration(c.replayDelay.Load())) || c.badLoad.Load() {
		return io.ErrUnexpectedEOF
	}

	for line := range strings.Lines(string(wal)) {
		if line[:len(walTime)] <= until {
			err = os.WriteFile(rowsFile, []byte(line[len(walTime):len(line)-1]), 0o600)
		}
	}
	return err
}

// writeAndMark writes rows, and returns a moment at which the database has them.
func (c *databaseCluster) writeAndMark(rows string) time.Time {
	c.Wait("the window reaches the present", func() bool { return c.recovery().Windows.Contains(time.Now().Add(time.Hour)) })
	c.write(rows)
	time.Sleep(time.Second)
	defer time.Sleep(time.Second)
	return time.Now()
}

func (c *databaseCluster) recovery() app.Recovery {
	return *c.waitReady("db.shop").Server.Recovery
}

// rowsAt restores a moment beside db.shop.
func (c *databaseCluster) rowsAt(at time.Time) (string, error) {
	c.t.Helper()
	defer c.server.Store(c.server.Load())
	if _, err := c.RestoreDatabase(c.t.Context(), "db.shop", api.DatabaseRestore{At: at, As: "rescue"}, ignoreStep); err != nil {
		return "", err
	}

	rows, err := os.ReadFile(rowsIn(c.server.Load(), dataDir))
	check(c.t, c.RemoveServiceAndData(c.t.Context(), "rescue.shop"))
	time.Sleep(time.Minute)
	return string(rows), err
}

func (c *databaseCluster) expectRowsAt(at time.Time, want string) {
	c.t.Helper()
	if got, err := c.rowsAt(at); got != want || err != nil {
		c.t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func TestRestoreToAPointInTime(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		c, _ := newDatabaseCluster(t)
		editor := addUser(t, c.Cluster, "editor", "shop")
		good := c.writeAndMark("good rows")
		bad := c.writeAndMark("no rows")
		restore := func(at time.Time, as string) (app.Database, error) {
			return editor.RestoreDatabase(ctx, "db.shop", api.DatabaseRestore{At: at, As: as}, ignoreStep)
		}

		server := c.server.Load()
		c.refuses("the nearest time that works is")(restore(good.Add(-time.Hour), ""))
		c.refuses("is in the future")(restore(good.Add(time.Hour), ""))
		c.refuses("choose another name")(restore(good, "db"))
		c.refuses("invalid name")(restore(good, "Rescue"))
		c.refuses("without a dot")(restore(good, "loot.zebra"))
		c.expectRowsAt(good, "good rows")
		if c.server.Load() != server {
			t.Error("the database was restarted")
		}

		c.badLoad.Store(true)
		c.refuses("wasn't created")(restore(good, "rescue"))
		c.refuses("runs on its unchanged data")(restore(good, ""))
		c.expect("17, no rows, data")

		c.badLoad.Store(false)
		must(restore(good, ""))(t)
		c.expect("17, good rows, data data-2")
		newer := c.writeAndMark("newer rows")
		must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(t)
		c.expectRowsAt(bad, "no rows")

		c.Brain.PowerOff()
		c.Brain.Start()
		c.waitReady("db.shop")
		must(restore(newer, ""))(t)
		c.expect("17, newer rows, data data-2 data-3 data-4")

		check(t, c.RemoveVolume(ctx, findVolume(t, c.Cluster, "db.shop/data/0").ID))
		c.refuses("the nearest time that works is")(c.rowsAt(bad))
		must(editor.SetDatabaseRecovery(ctx, "db.shop", api.RecoverySettings{}))(t)
		c.refuses("has no point-in-time recovery")(restore(newer, ""))
	})
}

// TestInterruptedRestoreToAPointInTime stops the leader, or cancels, at each step. No server may ever see a volume that is half replayed.
func TestInterruptedRestoreToAPointInTime(t *testing.T) {
	tier.Integration(t)
	for _, as := range []string{"", "rescue"} {
		for _, cancels := range []bool{false, true} {
			t.Run(fmt.Sprint(as, cancels), func(t *testing.T) {
				clustertest.Virtual(t, func(t *testing.T) { interruptEachStep(t, as, cancels) })
			})
		}
	}
}

func interruptEachStep(t *testing.T, as string, cancels bool) {
	c, _ := newDatabaseCluster(t)
	for step, hasEnded := 1, false; !hasEnded; step++ {
		good := c.writeAndMark("good rows")
		c.writeAndMark("no rows")
		original := c.server.Load()

		ctx, cancel := context.WithCancel(t.Context())
		var restore sync.WaitGroup
		steps := 0
		restore.Go(func() {
			defer cancel()
			_, _ = c.RestoreDatabase(t.Context(), "db.shop", api.DatabaseRestore{At: good, As: as}, func(string) {
				steps++
				if steps == step {
					cancel()
				}
			})
		})

		<-ctx.Done()
		id := must(c.Operations(t.Context()))(t)[0].ID
		if cancels {
			_ = c.CancelOperation(t.Context(), id) // it may be too late
		} else {
			c.Brain.PowerOff()
			c.Brain.Start()
		}
		restore.Wait()
		time.Sleep(3 * time.Minute)
		hasEnded = steps < step

		o := must(c.Operation(t.Context(), id))(t)
		want := map[bool]string{true: "good rows", false: "no rows"}[o.State == app.OperationSucceeded]
		services := must(c.Services(t.Context()))(t)
		if rows, _ := os.ReadFile(rowsIn(c.server.Load(), dataDir)); string(rows) != want || !o.Ended() {
			t.Fatalf("step %d: the restore is %s (%s), and the last server has %q", step, o.State, o.Error, rows)
		}
		if isCreated := as != "" && want == "good rows"; (len(services) == 2) != isCreated ||
			slices.ContainsFunc(services, func(s app.Service) bool { return s.Server.State != "ready" }) {
			t.Fatalf("step %d: the restore is %s, and has left %+v", step, o.State, services)
		}

		if len(services) == 2 {
			check(t, c.RemoveServiceAndData(t.Context(), "rescue.shop"))
			c.server.Store(original)
		}
	}
}

func TestArchiveMovesWithItsVolume(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		c, _ := newDatabaseCluster(t)
		c.AddCell("b")
		good := c.writeAndMark("good rows")
		c.writeAndMark("no rows")
		must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(t)

		kept := findVolume(t, c.Cluster, "db.shop/data/0")
		check(t, c.MoveVolume(ctx, kept.ID, api.VolumeMoveRequest{Cell: "b"}, func(app.VolumeProgress) {}))
		time.Sleep(time.Minute)
		c.expectRowsAt(good, "good rows")
	})
}

func TestLastMinuteOutlastsTheRestoreOfABackup(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		saved := c.backUp()
		last := c.writeAndMark("last rows")

		must(c.RestoreVolume(t.Context(), saved.Name, api.VolumeRestoreRequest{}, ignoreProgress))(t)
		time.Sleep(time.Minute)
		c.expectRowsAt(last, "last rows")
	})
}

// TestForksLeaveARescueCopyEmpty checks that the copy neither gets around the original's scrub, nor limits the moment of a fork.
func TestForksLeaveARescueCopyEmpty(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		c, _ := newDatabaseCluster(t)
		good := c.writeAndMark("good rows")
		must(c.RestoreDatabase(ctx, "db.shop", api.DatabaseRestore{At: good, As: "rescue"}, ignoreStep))(t)

		expectFork := func(name string, source app.ForkSource, want ...string) {
			t.Helper()
			must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: name, Source: source}))(t)
			f := must(c.AwaitFork(ctx, name, ignoreStep))(t)

			var copied []string
			for _, d := range f.Data {
				copied = append(copied, d.App)
			}
			isMentioned := slices.Contains(f.LeftOut, "the data in rescue.shop/data/0")
			if f.Error != "" || !slices.Equal(copied, want) || isMentioned == slices.Contains(want, "rescue.shop") {
				t.Errorf("%s has the data of %v, want %v; it lacks %q, and has the error %q", name, copied, want, f.LeftOut, f.Error)
			}
		}
		expectFork("current", app.ForkSource{}, "db.shop")
		expectFork("earlier", app.ForkSource{At: good}, "db.shop")

		c.Create("web.shop", 1, app.Spec{Services: []app.ServiceBinding{{Service: "rescue"}}})
		expectFork("bound", app.ForkSource{}, "db.shop", "rescue.shop")
	})
}

func TestRescueCopyKeepsItsServer(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		good := c.writeAndMark("good rows")
		must(c.RestoreDatabase(t.Context(), "db.shop", api.DatabaseRestore{At: good, As: "rescue"}, ignoreStep))(t)
		c.refuses("runs no server")(c.Rollback(t.Context(), "rescue.shop", 1))
	})
}

func TestArchiveThatFailsIsAnAlert(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		good := c.writeAndMark("good rows")
		time.Sleep(2 * time.Minute)
		isAlert := func() bool {
			return slices.ContainsFunc(must(c.Alerts(t.Context()))(t), func(a app.Alert) bool { return a.Rule == app.AlertBackup })
		}

		c.badArchive.Store(true)
		time.Sleep(15 * time.Minute)
		if r := c.recovery(); !isAlert() || r.Windows.Contains(time.Now()) || !r.Windows.Contains(good) || r.Problem == "" {
			t.Errorf("got %+v, and the alert is %t", r, isAlert())
		}

		c.badArchive.Store(false)
		time.Sleep(15 * time.Minute)
		if r := c.recovery(); isAlert() || len(r.Windows) != 1 || r.Problem != "" {
			t.Errorf("got %+v, and the alert is %t", r, isAlert())
		}
	})
}

func TestArchivePausesWhileRoomIsShort(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		good := c.writeAndMark("good rows")
		isAlert := func() bool {
			return slices.ContainsFunc(must(c.Alerts(t.Context()))(t), func(a app.Alert) bool { return a.Rule == app.AlertBackup })
		}

		c.write("a mistake")
		c.ballastKiB.Store(1<<30 - 200<<10)
		time.Sleep(15 * time.Minute)
		if r := c.recovery(); !isAlert() || r.Windows.Contains(time.Now()) || !strings.Contains(r.Problem, "resumes by itself") {
			t.Errorf("got %+v, and the alert is %t", r, isAlert())
		}
		c.expectRowsAt(good, "good rows")

		c.ballastKiB.Store(0)
		time.Sleep(15 * time.Minute)
		if r := c.recovery(); isAlert() || !r.Windows.Contains(time.Now()) || !r.Windows.Contains(good) || r.Problem != "" {
			t.Errorf("got %+v, and the alert is %t", r, isAlert())
		}
	})
}
