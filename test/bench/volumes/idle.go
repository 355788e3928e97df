package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"lattice/internal/backoff"
)

const (
	idleVolumes = 20

	// settling is how long btrfs may take to commit the last change, and then to clean up after the last deleted snapshot.
	settling = 75 * time.Second
)

// idle measures what is written while volumes with copies don't change: to their images on both cells, and by both processes.
func (p *pair) idle(ctx context.Context, o options, r *result) error {
	file, err := p.imageFile() // lattice/hello would write to its log
	if err != nil {
		return err
	}

	err = p.ltc(
		[]string{"volumes", "set", "--cluster", "--copies", "1"},
		[]string{"create", "idle", "--image-file", file, "-m", "32", "-i", strconv.Itoa(idleVolumes), "-v", "data:/data",
			"--no-check", "--no-routes", "--", "sleep", "86400"},
		[]string{"volumes", "set", "idle", "--copies", "1"}, // waits for the copies
	)
	if err != nil || !backoff.Sleep(ctx, settling) {
		return err
	}

	images, processes, err := p.written()
	if err != nil || !backoff.Sleep(ctx, o.idle) {
		return err
	}

	imagesAfter, processesAfter, err := p.written()
	if err != nil {
		return err
	}

	images, processes = imagesAfter-images, processesAfter-processes
	fmt.Printf("%d idle volumes in %s: %d bytes written to their images, and %d by Lattice\n", idleVolumes, o.idle, images, processes)
	r.IdleWriteBytes = new(images + processes)
	return nil
}

// written returns how many bytes have been written to the images, and by Lattice's processes.
func (p *pair) written() (images, processes int64, err error) {
	devices, _ := filepath.Glob("/sys/block/loop*")
	found := 0
	for _, device := range devices {
		if file, _ := os.ReadFile(device + "/loop/backing_file"); strings.HasPrefix(string(file), p.lab.Dir) {
			sectors, err := field(device+"/stat", 6)
			if err != nil {
				return 0, 0, err
			}
			found = found + 1
			images = images + 512*sectors
		}
	}
	if found != 2*idleVolumes {
		return 0, 0, fmt.Errorf("found %d images instead of %d", found, 2*idleVolumes)
	}

	for _, pid := range p.pids {
		bytes, err := field(fmt.Sprintf("/proc/%d/io", pid), 11) // write_bytes
		if err != nil {
			return 0, 0, err
		}
		processes += bytes
	}
	return images, processes, nil
}

// field returns the number that is the i-th word of a file, counted from 0.
func field(path string, i int) (int64, error) {
	text, err := os.ReadFile(path)
	words := strings.Fields(string(text))
	if err != nil || len(words) <= i {
		return 0, fmt.Errorf("read %s: %q, %v", path, text, err)
	}
	return strconv.ParseInt(words[i], 10, 64)
}
