package compose_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestJobsBecomeServicesWithoutInstances(t *testing.T) {
	const nightly = "image: a, triggers: {schedule: [{cron: '0 3 * * *'%s}]}"
	job := func(options string) string { return fmt.Sprintf(nightly, options) }
	for jobs, want := range map[string]string{
		"mail: {" + job("") + "}":                                     "mail=0 web=1 []",
		"mail: {profiles: [extra], " + job("") + "}":                  "web=1 []",
		"mail: {" + job(", concurrency: queue") + "}":                 "a run is skipped, and not queued",
		"mail: {" + job(", missed_fires: skip") + "}":                 "runs once for all the times",
		"web: {" + job("") + "}":                                      "web",
		"a: {" + job("") + "}, b: {depends_on: [a], " + job("") + "}": "a job can't wait for the job a",
	} {
		p, err := load(t, "services: {web: {image: a}}\njobs: {"+jobs+"}", nil)
		if (err != nil) != strings.HasPrefix(jobs, "web") {
			t.Errorf("%s: got the error %v", jobs, err)
		}

		var got strings.Builder
		for _, s := range p.Specs {
			fmt.Fprintf(&got, "%s=%d ", s.App.Name, s.App.Instances)
		}
		fmt.Fprint(&got, p.Unsupported, p.Notes, err)
		isCounted := strings.Contains(want, "=")
		if !strings.Contains(got.String(), want) || (isCounted && !strings.HasPrefix(got.String(), want)) {
			t.Errorf("%s: got %s, want %s", jobs, &got, want)
		}
	}
}
