package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"lattice/test/lab"
)

const (
	burstLines = 1_000_000
	mountPoint = "/bench" // of the shared directory, in containers
)

func burstFile(dir string, i int) string { return filepath.Join(dir, fmt.Sprint("burst-", i)) }

// generate fills a new directory with this program, a file for each burst, and "all" with all lines.
func generate(dir string) error {
	self, err := os.ReadFile("/proc/self/exe")
	if err := errors.Join(err, os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "write"), self, 0o755)); err != nil {
		return err
	}

	all, err := os.Create(filepath.Join(dir, "all"))
	if err != nil {
		return err
	}
	defer all.Close()

	r := rand.New(rand.NewPCG(1, 2))
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	var b []byte
	for i := range *bursts {
		b = b[:0]
		for range burstLines {
			at = at.Add(time.Duration(r.IntN(20e6)))
			b = appendLine(b, r, at)
		}
		_, err := all.Write(b)
		if err := errors.Join(err, os.WriteFile(burstFile(dir, i), b, 0o644)); err != nil {
			return err
		}
	}

	return lab.Run("sync", "-f", dir)
}

// appendLine appends a line of a web shop: JSON, an access log, or text.
func appendLine(b []byte, r *rand.Rand, at time.Time) []byte {
	pick := func(words ...string) string { return words[min(r.IntN(len(words)), r.IntN(len(words)))] }
	thing := pick("orders", "items", "users", "carts", "payments", "reviews")
	method := pick("GET", "GET", "POST", "PUT", "DELETE")
	status := pick("200", "200", "200", "201", "304", "404", "500")
	stamp := at.Format("2006-01-02T15:04:05.000Z")

	switch r.IntN(3) {
	case 0:
		return fmt.Appendf(b,
			`{"time":%q,"level":%q,"msg":"request done","method":%q,"path":"/api/%s/%d","status":%s,"ms":%d,"trace":"%016x"}`+"\n",
			stamp, pick("info", "info", "debug", "warn", "error"), method, thing, r.IntN(1e6), status, r.IntN(900), r.Uint64())
	case 1:
		return fmt.Appendf(b, `10.%d.%d.%d - - [%s] "%s /%s/%d HTTP/1.1" %s %d "https://shop.example.com/" %q`+"\n",
			r.IntN(4), r.IntN(256), r.IntN(256),
			at.Format("02/Jan/2006:15:04:05 -0700"), method, thing, r.IntN(1e6), status, r.IntN(5e4),
			pick("Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox/140.0", "Mozilla/5.0 (iPhone) Safari/604.1", "curl/8.14.1"))
	}

	return fmt.Appendf(b, "%s %s [worker-%d] com.example.shop.%s: %s user=%d job=%08x\n",
		stamp, pick("INFO", "DEBUG", "WARN"), r.IntN(16), thing,
		pick("loaded from the cache", "saved to the database", "sent a confirmation", "will try again later"), r.IntN(1e5), r.Uint32())
}

// write is the app in a container. It prints "bursts" when asked to, a "flood"
// without end, or the time so many times a second.
func write(mode string) error {
	if rate, err := strconv.Atoi(mode); err == nil {
		for next := time.Now(); err == nil; next = next.Add(time.Second / time.Duration(rate)) {
			time.Sleep(time.Until(next))
			_, err = fmt.Printf("%130s %d\n", "written at", time.Now().UnixNano())
		}
		return err
	}

	for i := 0; ; i++ {
		path := burstFile(mountPoint, 0)
		if mode == "bursts" {
			path = burstFile(mountPoint, i) + ".now"
		}

		f, err := os.Open(path)
		for ; os.IsNotExist(err); f, err = os.Open(path) {
			time.Sleep(50 * time.Millisecond)
		}
		if err != nil {
			return err
		}

		_, err = io.Copy(os.Stdout, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}
