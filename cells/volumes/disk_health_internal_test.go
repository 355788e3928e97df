package volumes

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
)

func TestDiskHealth(t *testing.T) {
	failed := func(e syscall.Errno) probeResult { return probeResult{err: &fs.PathError{Err: e}, roomy: true} }
	probes := map[rune]probeResult{
		'.': {roomy: true}, 't': {}, 'F': {full: true, err: syscall.EROFS},
		'E': failed(syscall.EIO), 'M': failed(syscall.EMFILE), 'Q': failed(syscall.EDQUOT), 'S': failed(syscall.ENOSPC),
	}
	silence := strings.Repeat("-", hangingAfter-1)

	// Each character is a second. While a probe waits, the device completes nothing (-), reads (r), writes (w), or is unknown (?).
	// It may also read, and be idle afterwards (i).
	for name, c := range map[string]struct {
		samples string
		want    app.DiskFaultKind
		since   int64
	}{
		"passing errors":              {"EE.EE", "", 0},
		"lasting errors":              {"..EEEE", app.DiskFailing, 2},
		"late errors":                 {".---E--EE", app.DiskFailing, 1},
		"recovered":                   {"EEE.", "", 0},
		"errors that apps cause":      {"MMMMQQQQ", "", 0},
		"read-only because it's full": {".FFFF", app.DiskOutOfSpace, 1},
		"no inodes":                   {".SSS", app.DiskOutOfSpace, 1},
		"only the reserve is free":    {".Ftt", app.DiskOutOfSpace, 1},
		"room again":                  {"Ft.", "", 0},
		"slow":                        {silence + "." + silence, "", 0},
		"hanging":                     {"wwwr-" + silence, app.DiskHanging, 2},
		"busy with writes":            {strings.Repeat("w"+silence, 9), app.DiskStalled, hangingAfter},
		"busy with reads":             {strings.Repeat("r"+silence, 9), app.DiskStalled, hangingAfter},
		"frozen but readable":         {"wi" + silence + "i", app.DiskHanging, 0},
		"unknown device":              {strings.Repeat("?", 999), app.DiskStalled, hangingAfter},
		"responds again":              {"--" + silence + "w", app.DiskStalled, hangingAfter + 1},
	} {
		var h diskHealth
		device := deviceCounts{1, 1, 1}
		for i, sample := range c.samples {
			switch sample {
			case 'w':
				device = deviceCounts{device.writes + 1, device.all + 1, 1}
			case 'r':
				device.all++
			case 'i':
				device = deviceCounts{device.writes, device.all + 1, 0}
			case '?':
				device = deviceCounts{}
			}

			if r, ended := probes[sample]; ended {
				h = h.afterProbe(r, time.Unix(int64(i), 0))
			} else {
				h = h.whileWaiting(device, time.Unix(int64(i), 0))
			}
		}

		if h.fault.Kind != c.want || (c.want != "" && h.fault.Since.Unix() != c.since) {
			t.Errorf("%s: got %+v, want %q since second %d", name, h.fault, c.want, c.since)
		}
	}
}

func FuzzParseDeviceCounts(f *testing.F) {
	const stat = "  1 9 9 9   20 9 9 9 7 9 9  300 9 9 9 4000 9\n"
	if got := parseDeviceCounts(stat); got != (deviceCounts{20, 4321, 7}) {
		f.Errorf("got %+v", got)
	}

	f.Add(stat)
	f.Fuzz(func(t *testing.T, stat string) {
		if got := parseDeviceCounts(stat + " x"); got != (deviceCounts{}) {
			t.Errorf("a malformed file gives %+v", got)
		}
	})
}

func TestLateWritesOutlastAnotherError(t *testing.T) {
	first := app.DiskFault{Kind: app.DiskFailing, Since: time.Unix(1, 0), Error: "input/output error", WroteAt: time.Unix(50, 0)}
	second := app.DiskFault{Kind: app.DiskFailing, Since: first.Since, Error: "read-only file system"}
	if got := followFault(first, second); !got.LastWrite().Equal(first.WroteAt) || got.Error != second.Error {
		t.Errorf("got %+v, want the new error and the earlier write", got)
	}
	if got := followFault(first, app.DiskFault{}); got != (app.DiskFault{}) {
		t.Errorf("a disk that has recovered has the fault %+v", got)
	}
}
