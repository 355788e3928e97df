// Command bundle packs the programs that are embedded in lattice. The given files are compressed together into
// DIR/programs.zst, and DIR/programs.txt gets a line for each file with the SHA-256, size and name. Compressed
// together, the programs are a third smaller than separately, since Go programs have much in common. Bundle needs the
// zstd command, and does nothing if the files are already packed.
//
//	bundle DIR FILE...
package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: bundle DIR FILE...")
		os.Exit(2)
	}
	if err := pack(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "bundle:", err)
		os.Exit(1)
	}
}

func pack(dir string, files []string) error {
	var list strings.Builder
	var all bytes.Buffer
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			return err
		}
		fmt.Fprintf(&list, "%x %d %s\n", sha256.Sum256(b), len(b), filepath.Base(f))
		all.Write(b)
	}

	packed := filepath.Join(dir, "programs.zst")
	index := filepath.Join(dir, "programs.txt")
	if old, _ := os.ReadFile(index); string(old) == list.String() {
		if _, err := os.Stat(packed); err == nil {
			return nil
		}
	}
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}

	// The window must reach back to the first program. Level 19 would save 2 MB of
	// 15, and takes 45 s instead of 5.
	size := all.Len()
	cmd := exec.Command("zstd", "-12", "--long=26", "-q", fmt.Sprintf("--stream-size=%d", size), "-o", packed)
	cmd.Stdin = &all
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run zstd: %w", err)
	}

	info, err := os.Stat(packed)
	if err != nil {
		return err
	}

	fmt.Printf("  compressed from %.1f to %.1f MB\n", float64(size)/1e6, float64(info.Size())/1e6)
	// This file comes last, because it marks the bundle as complete.
	return os.WriteFile(index, []byte(list.String()), 0o644)
}
