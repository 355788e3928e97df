package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/chromedp/chromedp"

	"lattice/test/lab"
)

const patience = time.Minute // for a page to load

// measurePages returns the CPU time of a period in which the project's page is open in each window.
func (p pair) measurePages(l *lab.Lab) (usage, error) {
	host, err := l.Add("browser", "")
	if err != nil {
		return usage{}, err
	}
	browser, quit, err := startBrowser(host, filepath.Join(l.Dir, "chromium"))
	if err != nil {
		return usage{}, err
	}
	defer quit()

	for _, m := range []*machine{p.alone, p.beside} {
		if err := m.openPages(browser); err != nil {
			return usage{}, fmt.Errorf("open the dashboard of %s: %w", m.Name, err)
		}
	}

	time.Sleep(2 * time.Second) // for the rest of what the last page loads
	return p.measure(func() error { return nil })
}

// startBrowser starts Chromium on a host of its own, because it aborts requests when a link comes or goes beside it.
func startBrowser(h *lab.Host, dir string) (_ context.Context, quit func(), _ error) {
	if err := lab.IP(h.Namespace, "-6 addr flush dev eth0"); err != nil {
		return nil, nil, err
	}

	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath("chromium"), chromedp.UserDataDir(dir), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.IgnoreCertErrors,
		chromedp.Flag("renderer-process-limit", "1"),
		chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) {
			inside := h.Command(cmd.Path, cmd.Args[1:]...)
			cmd.Path = inside.Path
			cmd.Args = inside.Args
			cmd.Env = os.Environ()
			cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		}),
	)

	allocator, endAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	browser, end := chromedp.NewContext(allocator)
	quit = func() {
		_ = chromedp.Cancel(browser) // waits for its processes
		end()
		endAllocator()
	}
	if err := chromedp.Do(browser); err != nil {
		quit()
		return nil, nil, err
	}
	return browser, quit, nil
}

// openPages logs in, and opens the project's page in new windows. They close with the browser.
func (m *machine) openPages(browser context.Context) error {
	c, err := m.Client()
	if err != nil {
		return err
	}
	defer c.Close()

	link, err := c.LoginLink(browser)
	if err != nil {
		return err
	}

	fragment := "#login=" + link.Code
	for range windows {
		window, _ := chromedp.NewContext(browser, chromedp.WithNewWindow(true))
		if err := chromedp.Do(window, chromedp.Navigate("https://"+m.Addr+":7443/projects/"+project+fragment)); err != nil {
			return err
		}
		if err := awaitPage(window); err != nil {
			return err
		}
		fragment = ""
	}
	return nil
}

// awaitPage waits until a window is visible and shows the project.
func awaitPage(window context.Context) error {
	const isShown = `!document.hidden && ['1 instance running', 'No stored data'].every((s) => document.body.innerText.includes(s))`
	for began := time.Now(); time.Since(began) < patience; time.Sleep(100 * time.Millisecond) {
		if ok, err := chromedp.Run(window, chromedp.Evaluate[bool](isShown)); ok || err != nil {
			return err
		}
	}
	return errors.New("the page doesn't show the project")
}
