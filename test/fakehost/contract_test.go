package fakehost

import (
	"testing"

	"lattice/test/runtimetest"
)

func TestRuntimeContract(t *testing.T) {
	var programs Programs
	programs.Add(runtimetest.Program, func(p *Process) int {
		p.Args = p.Args[1:]
		switch p.Args[0] {
		case "exit":
			return exit(p)
		case "cat":
			return cat(p)
		case "write":
			p.WriteFile(p.Args[1], []byte(p.Args[2]))
		case "stubborn":
			<-p.Killed
		case "run":
			<-p.Stopped
			return 7
		}

		return 0
	})

	h := New(Config{Programs: &programs, FreePort: func() int { return 0 }})
	t.Cleanup(h.PowerOff)
	runtimetest.Run(t, runtimetest.Subject{Runtime: h})
}
