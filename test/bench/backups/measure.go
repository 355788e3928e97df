package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/test/lab"
)

const databaseMB = 20

// A series is a first backup and the ones that follow.
type series struct {
	seconds    []float64
	extraBytes int64   // the most that the volume's disk has filled up during a backup
	pauseMS    float64 // the longest time between two writes to the database during a backup
}

func (s series) String() string {
	return fmt.Sprintf("first %.2f s, then %.2f s; %d MiB extra; paused for %.0f ms", s.seconds[0], s.seconds[1:], s.extraBytes>>20, s.pauseMS)
}

func (s *series) time(do func() error) error {
	syscall.Sync()
	start := time.Now()
	err := do()
	s.seconds = append(s.seconds, time.Since(start).Seconds())
	return err
}

// A machine runs one version of Lattice with the database.
type machine struct {
	*lab.Host
	binary     string
	passphrase string // a file
	volume     string // a directory
}

func (o options) measure(ctx context.Context, binary string, withRestic bool) (lattice, alone series, err error) {
	l, err := lab.New()
	if err != nil {
		return lattice, alone, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()

	m := &machine{binary: binary, passphrase: filepath.Join(l.Dir, "passphrase")}
	if err := m.start(ctx, l, o.mb); err != nil {
		return lattice, alone, err
	}
	restic := func(args ...string) error {
		return lab.Run("restic", append(args, "-q", "-r", l.Dir+"/alone", "--cache-dir", l.Dir+"/cache", "-p", m.passphrase)...)
	}

	err = restic("init")
	for round := 0; round <= o.rounds && err == nil; round++ {
		log.Printf("%s: backup %d of %d", binary, round+1, o.rounds+1)
		err = m.write(o.mb, round)
		backoff.Sleep(ctx, 3*time.Second) // the files come to rest
		if err == nil && withRestic {
			err = alone.time(func() error { return restic("backup", m.volume) })
		}
		if err = errors.Join(err, ctx.Err()); err == nil {
			err = m.backUp(ctx, &lattice)
		}
	}
	return lattice, alone, err
}

func (m *machine) start(ctx context.Context, l *lab.Lab, mb int) error {
	hosts, err := l.AddAll("a")
	if err != nil {
		return err
	}
	m.Host = hosts["a"]

	// The volumes have a disk to themselves, so that its free space shows all that a backup takes, even in deleted files.
	volumes := filepath.Join(m.Data, "cell", "volumes")
	err = lab.Run("sh", "-ec", `truncate -s "$2"M "$0"; mkfs.ext4 -q "$0"; mkdir -p "$1"; mount -o loop "$0" "$1"; rmdir "$1/lost+found"
		losetup --direct-io=on "$(findmnt -no SOURCE "$1")" || :`, l.Dir+"/disk", volumes, strconv.Itoa(3*mb+4000))
	if err != nil {
		return err
	}
	defer l.Defer(func() error { return lab.Run("umount", "--lazy", volumes) }) // added last, so it runs before Lattice deletes its data

	img, err := lab.SQLiteImage()
	if err != nil {
		return err
	}
	file := filepath.Join(l.Dir, "sqlite.tar")
	if err := tarball.WriteToFile(file, name.MustParseReference("sqlite:bench"), img); err != nil {
		return err
	}
	if _, err := m.StartLattice(m.binary, "up"); err != nil {
		return err
	}

	err = errors.Join(m.Run(m.binary, "volumes", "backups", "passphrase", "--save-to", m.passphrase),
		m.Run(m.binary, "create", "db", "--image-file", file, "--no-routes", "--no-check", "--user", "root", "-v", "data:/data"))
	for i := 0; err == nil && i < 120 && backoff.Sleep(ctx, time.Second); i++ {
		if found, _ := lab.Output(exec.Command("find", volumes, "-name", "ready", "-print", "-quit")); found != "" {
			m.volume = filepath.Dir(found)
			return nil
		}
	}
	return errors.Join(err, errors.New("the database hasn't started"))
}

var random = rand.NewChaCha8([32]byte{})

// write writes all files in round 0, and every hundredth in later rounds. They don't compress.
func (m *machine) write(files, round int) error {
	content := make([]byte, 1<<20)
	for i := range files {
		if round > 0 && i%100 != round%100 {
			continue
		}
		_, _ = random.Read(content)
		file := filepath.Join(m.volume, strconv.Itoa(i/100), strconv.Itoa(i))
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, content, 0o644)); err != nil {
			return err
		}
	}
	return nil
}

func (m *machine) backUp(ctx context.Context, s *series) error {
	var began time.Time
	err := s.time(func() error {
		ctx, stop := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		defer watcher.Wait()
		defer stop()

		free := diskspace.Measure(m.volume).Free
		watcher.Go(func() {
			for backoff.Sleep(ctx, 10*time.Millisecond) {
				s.extraBytes = max(s.extraBytes, free-diskspace.Measure(m.volume).Free)
			}
		})
		began = time.Now()
		return m.Run(m.binary, "volumes", "backup", "db")
	})
	if err != nil {
		return err
	}

	query := fmt.Sprint("select max(gap) from (select ms, ms - lag(ms) over (order by rowid) as gap from beats) where ms > ",
		began.UnixMilli())
	out, err := m.Output(m.binary, "exec", "db", "--", "sqlite3", "/data/db", query)
	if err != nil {
		return err
	}
	gap, err := strconv.ParseFloat(strings.TrimSpace(out), 64)
	s.pauseMS = max(s.pauseMS, gap)
	return err
}
