package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"lattice/test/lab"
)

const helpRuns = 41

// compareHelp returns the median CPU time of 'ltc help', divided by that of 'docker --help'. Docker's builds differ: Debian's
// needs three times as long to start as Docker's own. So a client on the PATH takes part, too, and the cheaper one counts.
// The home directory is empty, so Docker has none of the user's plugins to ask for their descriptions.
func compareHelp(l *lab.Lab, ltc, docker string) (float64, error) {
	home, err := os.MkdirTemp(l.Dir, "home")
	if err != nil {
		return 0, err
	}

	commands := [][2]string{{ltc, "help"}, {docker, "--help"}}
	if other, err := exec.LookPath("docker"); err == nil && other != docker {
		commands = append(commands, [2]string{other, "--help"})
	}

	times := make([][]time.Duration, len(commands))
	for range helpRuns {
		for i, c := range commands {
			cmd := exec.Command(c[0], c[1])
			cmd.Env = []string{"HOME=" + home}
			if _, err := lab.Output(cmd); err != nil {
				return 0, err
			}
			times[i] = append(times[i], cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		}
	}

	var medians []float64
	for i, c := range commands {
		medians = append(medians, lab.Median(times[i]).Seconds())
		fmt.Printf("%s %s: %.1f ms\n", c[0], c[1], medians[i]*1000)
	}
	return lab.Round(medians[0] / slices.Min(medians[1:])), nil
}
