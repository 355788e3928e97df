package sequences

import (
	"errors"
	"strings"
	"time"
)

const composeUp = "ltc compose up -d --remove-orphans --yes"

// canOverlap requires a project that a plain 'compose up' deploys, so that a refusal can only come from the overlap.
func (r *run) canOverlap(variant string) bool {
	hidesVolume := r.converted && r.source.has("host-nested") // the next version may mount the directory around it, which is refused
	isDeployable := r.way == "up" && r.written == r.source.file() && !hidesVolume
	switch variant {
	case "backup":
		return isDeployable && r.canBackUp("")
	case "killed-convert":
		return isDeployable && r.mounted && !r.converted && r.canConvert("")
	}
	return isDeployable
}

// overlap runs 'compose up' beside another command, or after one that was killed or interrupted at some moment. It must succeed.
func (r *run) overlap(variant string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if variant == "killed-convert" {
		return r.killConversion()
	}

	next := r.source
	next.variable = r.nextVariable()
	r.write(next)

	other := make(chan error, 1)
	switch variant {
	case "up":
		go func() { other <- r.sh(composeUp) }()
	case "backup":
		go func() { other <- r.backUp("") }()
	case "killed-up":
		other <- r.sh("timeout -s KILL 0.%d %s || true", 1+r.nextNumber()%9, composeUp)
	case "interrupted-up":
		other <- r.sh("timeout -s INT 0.%d %s || true", 1+r.nextNumber()%9, composeUp)
	}
	return mustSucceed(errors.Join(r.deploy("up", next), <-other))
}

// killConversion kills ltc as soon as it has stopped the service. The service must come back without any command.
func (r *run) killConversion() error {
	err := r.sh("%s --directories volume >../convert.log 2>&1 & pid=$!; "+
		"while kill -0 $pid 2>/dev/null && ! grep -q Copying ../convert.log; do sleep 0.01; done; kill -KILL $pid; wait; cat ../convert.log",
		composeUp)
	if err != nil {
		return err
	}
	if !strings.Contains(r.printed(), "Copying") {
		return r.convert("volume") // there was nothing to copy, or it's refused
	}

	killed := time.Now()
	err = r.await("the service is started again", func() bool { return !r.status().App.Stopped })
	if err != nil {
		return err
	}
	r.note("# the service was started again after %.0f s", time.Since(killed).Seconds())
	return r.convert("volume")
}
