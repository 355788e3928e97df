package cmdutil

import (
	"os/exec"
	"runtime"
)

// OpenBrowser opens link and reports whether that worked.
func OpenBrowser(link string) bool {
	name := "xdg-open"
	args := []string{link}
	switch runtime.GOOS {
	case "darwin":
		name = "open"
	case "windows":
		name = "rundll32"
		args = []string{"url.dll,FileProtocolHandler", link}
	}

	path, err := exec.LookPath(name)
	if err != nil {
		return false
	}
	return exec.Command(path, args...).Run() == nil
}
