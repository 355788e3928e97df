package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"
)

// volumePath is where the app looks for a volume. The image has no such directory.
const volumePath = "/data"

// Anybody can sign the guestbook, so these limits keep its file under 1 MiB.
const (
	maxName    = 40  // characters
	maxMessage = 280 // characters
	maxEntries = 500
)

var (
	errFull    = fmt.Errorf("the guestbook is full at %d entries: 'ltc exec APP -- hello erase' empties it", maxEntries)
	errDamaged = errors.New("the guestbook is damaged")
)

// An entry is what one visitor wrote.
type entry struct {
	Name    string    `json:"name"`
	Message string    `json:"message"`
	Time    time.Time `json:"time"`
}

// newEntry checks a visitor's input, and puts each part on one line.
func newEntry(name, message string, now time.Time) (entry, error) {
	name, errName := oneLine("name", name, maxName)
	message, errMessage := oneLine("message", message, maxMessage)
	return entry{name, message, now.UTC().Truncate(time.Second)}, errors.Join(errName, errMessage)
}

// oneLine collapses white space. It refuses other control characters, because the text ends up in terminals, and invisible text.
func oneLine(field, text string, limit int) (string, error) {
	text = strings.Join(strings.Fields(text), " ")
	if !utf8.ValidString(text) || strings.ContainsFunc(text, isControl) {
		return "", fmt.Errorf("the %s must be UTF-8 text without control characters", field)
	}
	if !strings.ContainsFunc(text, isVisible) || utf8.RuneCountInString(text) > limit {
		return "", fmt.Errorf("the %s must have 1 to %d characters", field, limit)
	}
	return text, nil
}

// isControl includes the characters that change the direction of the following text, but not the marks that Arabic and Hebrew need.
func isControl(r rune) bool {
	changesDirection := (r >= '\u202a' && r <= '\u202e') || (r >= '\u2066' && r <= '\u2069')
	return unicode.IsControl(r) || changesDirection
}

func isVisible(r rune) bool { return !unicode.In(r, unicode.Space, unicode.Cf) }

// A guestbook keeps entries in a file, newest first. Instances that share its directory share the entries.
// Nothing is written until somebody signs.
type guestbook struct {
	path     string
	onVolume bool

	mu sync.Mutex // queues this process's writers, which would each take a thread to wait for the lock file
}

// openGuestbook uses the directory volume if it exists, and the container's temporary directory otherwise.
func openGuestbook(volume string) *guestbook {
	const file = "guestbook.json"
	if _, err := os.Stat(volume); errors.Is(err, fs.ErrNotExist) {
		return &guestbook{path: filepath.Join(os.TempDir(), file)}
	}
	return &guestbook{path: filepath.Join(volume, file), onVolume: true}
}

func (g *guestbook) entries() ([]entry, error) {
	data, err := os.ReadFile(g.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var all []entry
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, fmt.Errorf("%w (%s: %w): restore it, or start again with 'ltc exec APP -- hello erase'", errDamaged, g.path, err)
	}
	return all, nil
}

// sign adds an entry, and returns once it's on the disk.
func (g *guestbook) sign(e entry) error {
	return g.withLock(func() error {
		all, err := g.entries()
		if err != nil {
			return err
		}
		if len(all) >= maxEntries {
			return errFull
		}
		return g.save(slices.Insert(all, 0, e))
	})
}

// runErase deletes all entries, and returns the exit code. It's a command rather than a URL, so that visitors can't use it.
func runErase(g *guestbook, stdout, stderr io.Writer) int {
	erased := "the damaged guestbook"
	err := g.withLock(func() error {
		all, err := g.entries()
		if err == nil {
			erased = countEntries(len(all))
		} else if !errors.Is(err, errDamaged) {
			return err
		}
		return errors.Join(os.RemoveAll(g.path), g.syncDirectory()) // unlike saving, this works on a full disk
	})
	if err != nil {
		fmt.Fprintln(stderr, "hello: can't erase the guestbook:", err)
		return 1
	}

	fmt.Fprintf(stdout, "Erased %s.\n", erased)
	return 0
}

func countEntries(n int) string {
	if n == 1 {
		return "1 entry"
	}
	return fmt.Sprint(n, " entries")
}

// withLock calls write while other writers wait.
func (g *guestbook) withLock(write func() error) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	lock, err := os.OpenFile(g.path+".lock", os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer lock.Close()

	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	return write()
}

// save replaces the file in one step, so that readers, forks and power cuts never see half of it.
func (g *guestbook) save(all []entry) error {
	f, err := os.Create(g.path + ".new")
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(all), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), g.path); err != nil {
		return err
	}
	return g.syncDirectory()
}

func (g *guestbook) syncDirectory() error {
	dir, err := os.Open(filepath.Dir(g.path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
