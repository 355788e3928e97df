package fakehost

import (
	"testing"

	"lattice/test/runtimetest"
)

func TestRuntimeContract(t *testing.T) {
	var programs Programs
	programs.Add(runtimetest.Program, func(p *Process) int {
		args := p.Args[2:]
		switch p.Args[1] {
		case "exit":
			return exitWith(p, args)
		case "cat":
			return printFiles(p, args)
		case "write":
			p.WriteFile(args[0], []byte(args[1]))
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
