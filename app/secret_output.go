package app

import (
	"encoding/json"
	"strings"
)

// The output of a build or a deploy can quote build arguments, variables and files, and so can the error and the
// resulting image. This file defines who may read that output, and which values contain it.

// ReadsSecrets reports whether who may see secrets, and output that can contain secrets, in accessible projects.
func (who Principal) ReadsSecrets() bool { return who.CanEdit() }

// WithheldReason replaces the error of a build or deploy for users who may not read secrets.
const WithheldReason = "only editors can see why it has failed"

// buildPrefix begins the name of every build's task.
const buildPrefix = "build-"

// IsBuildLog reports whether the named log is a build's. A build's lines can arrive after the task is gone, so every name
// that a build could have is treated as a build, unless isOrdinary recognizes an app or another kind of task.
func IsBuildLog(name string, isOrdinary func(name string) bool) bool {
	return strings.HasPrefix(name, buildPrefix) && !isOrdinary(name)
}

// ReadsLog reports whether who may read the named log. isOrdinary is as for IsBuildLog.
func (who Principal) ReadsLog(name string, isOrdinary func(name string) bool) bool {
	if !who.Sees(name) {
		return false
	}
	return who.ReadsSecrets() || !IsBuildLog(name, isOrdinary)
}

// WithholdOutput removes from the Release the text that only editors may read. Package redact calls it on a shallow copy.
func (d *Release) WithholdOutput() {
	if d.State == ReleaseFailed {
		d.Error = WithheldReason
	}
}

// WithholdOutput removes from the RepositoryStatus the text that only editors may read. Package redact calls it on a shallow copy.
func (r *RepositoryStatus) WithholdOutput() {
	if r.Error != "" {
		r.Error = WithheldReason
	}
}

// WithholdOutput removes from the Alert the text that only editors may read. Package redact calls it on a shallow copy.
func (a *Alert) WithholdOutput() {
	if a.Rule == AlertDeploy {
		a.Cause = WithheldReason
		a.Command = ""
		a.Advice = ""
	}
}

// WithholdOutput removes from the Build the text that only editors may read. Package redact calls it on a shallow copy.
func (b *Build) WithholdOutput() {
	if b.Inline != "" { // Compose has put the values of variables into it
		b.Inline = RedactedValue
	}
}

// WithholdOutput removes from the Task the text that only editors may read. Package redact calls it on a shallow copy.
func (t *Task) WithholdOutput() {
	if t.Build == nil {
		return
	}

	t.Result = withoutBuildError(t.Result)
	if t.Instance != nil && t.Instance.Task != nil {
		instance := *t.Instance
		attempt := *t.Instance.Task
		attempt.Result = withoutBuildError(attempt.Result)
		instance.Task = &attempt
		t.Instance = &instance
	}
}

// withoutBuildError returns the JSON of a BuildResult with any error replaced by WithheldReason, or "" if text is not a
// BuildResult.
func withoutBuildError(text string) string {
	var result BuildResult
	if json.Unmarshal([]byte(text), &result) != nil {
		return ""
	}
	if result.Error != "" {
		result.Error = WithheldReason
	}
	data, _ := json.Marshal(result) // it only has strings
	return string(data)
}

// Placeholders for secrets.
const (
	RedactedValue = "****"     // the user may not see the secret
	HiddenValue   = "(hidden)" // the output omits the secret for all users
)
