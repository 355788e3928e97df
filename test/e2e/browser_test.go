package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// A browser is a page of a real Chromium without a window.
type browser struct {
	t   *testing.T
	ctx context.Context
	url string // of what it looks at, without a path
	dir string // of its own data

	mu     sync.Mutex // guards what follows
	errors []string   // of the page's scripts, and what its policy refused
}

// newBrowser opens a browser in the host's network; it is closed when the test
// ends. The host should run nothing else: Chromium aborts requests with
// ERR_NETWORK_CHANGED whenever an address or a link comes or goes beside it.
func newBrowser(h *host, url string) *browser {
	t := h.t
	t.Helper()
	h.run("ip", "-n", h.ns, "-6", "addr", "flush", "dev", "eth0") // the link-local one appears a second after the link

	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatal("there is no chromium: run `make test-integration-deps`")
	}

	dir, err := os.MkdirTemp("", "lattice-browser-")
	if err != nil {
		t.Fatal(err)
	}

	opts := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.UserDataDir(dir), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.IgnoreCertErrors, chromedp.Flag("disable-dev-shm-usage", true),
		chromedp.Flag("enable-precise-memory-info", true), chromedp.Flag("renderer-process-limit", "1"),
		chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) {
			// With CAP_SYS_NICE, Chromium raises its own priority, and starves the tests beside it.
			inside := h.command("setpriv", append([]string{"--bounding-set=-sys_nice", cmd.Path}, cmd.Args[1:]...)...)
			cmd.Path = inside.Path
			cmd.Args = inside.Args
			cmd.Env = inside.Env
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		}),
	)

	alloc, endAlloc := chromedp.NewExecAllocator(context.Background(), opts...)
	b := &browser{t: t, url: url, dir: dir}
	ctx, end := chromedp.NewContext(alloc, chromedp.WithListener(b.listen))
	b.ctx = ctx
	t.Cleanup(func() {
		if t.Failed() {
			b.keepPicture()
		}
		_ = chromedp.Cancel(ctx) // waits for its processes
		end()
		endAlloc()
		if err := os.RemoveAll(dir); err != nil {
			t.Errorf("remove the browser's directory: %v", err)
		}
	})
	b.run(chromedp.EmulateViewport(1440, 900))
	return b
}

// listen notes what goes wrong in the page.
func (b *browser) listen(ev any) {
	text := ""
	switch ev := ev.(type) {
	case *runtime.EventExceptionThrown:
		text = fmt.Sprintf("%s %+v", ev.ExceptionDetails.Text, ev.ExceptionDetails.Exception)
	case *log.EventEntryAdded:
		if ev.Entry.Level == log.EntryLevelError && ev.Entry.Source != log.EntrySourceNetwork { // what was refused is asked for on purpose
			text = ev.Entry.Text
		}
	case *runtime.EventConsoleAPICalled:
		if ev.Type == runtime.ConsoleAPICalledTypeError {
			for _, a := range ev.Args {
				text += " " + string(a.Value)
			}
		}
	}

	if text != "" {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.errors = append(b.errors, text)
	}
}

// mustHaveNoErrors fails the test if a script of the page failed.
func (b *browser) mustHaveNoErrors() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.errors {
		b.t.Errorf("in the page: %s", e)
	}
	b.errors = nil
}

func (b *browser) keepPicture() {
	ctx, cancel := context.WithTimeout(b.ctx, 20*time.Second)
	defer cancel()

	if png, err := chromedp.Run(ctx, chromedp.CaptureScreenshot()); err == nil {
		name := filepath.Join(os.TempDir(), "lattice-browser-failed.png")
		if os.WriteFile(name, png, 0o600) == nil {
			b.t.Logf("the page when the test failed is in %s", name)
		}
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.t.Logf("errors in the page: %q", b.errors)
}

// run does steps in the page.
func (b *browser) run(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := b.limited()
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.t.Fatalf("the browser: %v", err)
	}
}

// limited returns a context for one step. The first step's context must outlive it.
func (b *browser) limited() (context.Context, context.CancelFunc) {
	if chromedp.FromContext(b.ctx).Target == nil {
		return b.ctx, func() {}
	}
	return context.WithTimeout(b.ctx, 60*time.Second)
}

// open loads a path of the site from scratch.
func (b *browser) open(path string) {
	b.t.Helper()
	b.run(chromedp.Navigate(b.url + path))
}

// eval returns what an expression is in the page.
func eval[T any](b *browser, expression string) T {
	b.t.Helper()
	out, err := tryEval[T](b, expression)
	if err != nil {
		b.t.Fatalf("the browser: %s: %v", expression, err)
	}
	return out
}

func tryEval[T any](b *browser, expression string) (T, error) {
	ctx, cancel := b.limited()
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// until waits until an expression is true in the page. Evaluating it fails while the page reloads, so errors are retried too.
func (b *browser) until(what, expression string) {
	b.t.Helper()
	eventually(b.t, 60*time.Second, what, func() string {
		ok, err := tryEval[bool](b, "!!("+expression+")")
		if err != nil {
			return fmt.Sprintf("%s: %v", expression, err)
		} else if ok {
			return ""
		}
		text, _ := tryEval[string](b, "location.pathname + ': ' + document.body?.innerText.slice(0, 1500)")
		return "the page: " + text
	})
}

// see waits until the page's text has the words.
func (b *browser) see(words string) {
	b.t.Helper()
	b.until(fmt.Sprintf("the page shows %q", words), "document.body?.innerText.includes("+js(words)+")")
}

// click clicks a button or link by its words.
func (b *browser) click(words string) {
	b.t.Helper()
	b.clickOn(words, fmt.Sprintf(`[...document.querySelectorAll('button, a')].filter((e) =>
		[e.textContent, [...e.childNodes].find((n) => n.nodeType === Node.TEXT_NODE)?.data, e.ariaLabel].
			some((text) => text?.replace(/\s+/g, ' ').trim() === %s))`, js(words)))
}

// clickOn waits until one of the elements that an expression lists is enabled and not covered, and clicks it. It does that in one
// step within the page, because a click by position misses when a section above has loaded in the meantime.
func (b *browser) clickOn(what, elements string) {
	b.t.Helper()
	b.until(fmt.Sprintf("%q can be clicked", what), "[..."+elements+`].some((e) => {
		e.scrollIntoViewIfNeeded();
		const box = e.getClientRects()[0];
		if (e.disabled || !box || !e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return false;
		e.focus();
		e.click();
		return true;
	})`)
}

// fill types into a field, in place of what it has.
func (b *browser) fill(selector, text string) {
	b.t.Helper()
	field := chromedp.CSS(selector)
	b.run(chromedp.WaitVisible(field))
	eval[bool](b, fmt.Sprintf(`(() => { const f = document.querySelector(%s); f.focus(); f.select(); return true; })()`, js(selector)))
	b.run(chromedp.SendKeys(field, text))
}

const dialogButton = "document.querySelectorAll('dialog[open] button.primary')"

// seeFolded unfolds the details of the open dialog, and waits until the page has the words.
func (b *browser) seeFolded(words string) {
	b.t.Helper()
	b.until("the details are unfolded", "document.querySelector('dialog[open] .fine-print').open = true")
	b.see(words)
}

// confirm clicks the button of the dialog that is open, which must begin with one sentence about its effect.
func (b *browser) confirm() {
	b.t.Helper()
	b.until("the dialog says its effect in one sentence", `((text) => text.endsWith('.') && !/\. [A-Z]|undefined/.test(text))(
		document.querySelector('dialog[open] #ask-effect').innerText)`)
	b.clickOn("the dialog's button", dialogButton)
	b.until("the dialog closes", "!document.querySelector('dialog[open]')")
}

// look makes the page's window so large, and its colours light or dark.
func (b *browser) look(width, height int, colours string) {
	b.t.Helper()
	b.run(chromedp.EmulateViewport(int64(width), int64(height)), chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: colours}},
		})
		return err
	}))
}

// picture saves what is seen as a PNG.
func (b *browser) picture(name string) {
	b.t.Helper()
	ctx, cancel := b.limited()
	defer cancel()

	png, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatalf("the browser: %v", err)
	}
	if err := os.WriteFile(name, png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// memory returns how many bytes the process of the page has for itself.
func (b *browser) memory() (most int64) {
	b.t.Helper()
	for _, dir := range b.renderers() {
		rollup, _ := os.ReadFile(filepath.Join(dir, "smaps_rollup"))
		var private int64
		for l := range strings.Lines(string(rollup)) {
			var kib int64
			if strings.HasPrefix(l, "Private_") {
				_, _ = fmt.Sscan(strings.Fields(l)[1], &kib)
				private += kib << 10
			}
		}
		most = max(most, private)
	}
	if most == 0 {
		b.t.Fatal("the process of the page was not found")
	}
	return most
}

// renderers returns the directories in /proc of the processes that run pages.
func (b *browser) renderers() (dirs []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, f := range files {
		line, _ := os.ReadFile(f)
		if strings.Contains(string(line), "--type=renderer") && strings.Contains(string(line), b.dir) {
			dirs = append(dirs, filepath.Dir(f))
		}
	}
	return dirs
}

// cpuTime returns the CPU time that the pages' main threads have used so far.
func (b *browser) cpuTime() (total time.Duration) {
	b.t.Helper()
	for _, dir := range b.renderers() {
		stat, _ := os.ReadFile(filepath.Join(dir, "schedstat"))
		var used time.Duration
		_, _ = fmt.Sscan(string(stat), &used)
		total += used
	}
	if total == 0 {
		b.t.Fatal("the page's CPU time is unknown")
	}
	return total
}

// js returns a text as JavaScript has it.
func js(text string) string {
	b, _ := json.Marshal(text) // a string can be encoded
	return string(b)
}
