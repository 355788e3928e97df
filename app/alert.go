package app

import (
	"path"
	"time"
)

// An AlertRule is a kind of problem that Lattice alerts users to.
type AlertRule string

// Alert rules. Consumers must accept unknown rules.
const (
	AlertAppDown      AlertRule = "app-down"
	AlertCrashLoop    AlertRule = "crash-loop"
	AlertClosedPort   AlertRule = "port-closed"
	AlertRequests     AlertRule = "requests-failing"
	AlertOutOfMemory  AlertRule = "out-of-memory" // the kernel keeps killing processes of an app, or an app has used up its cell's memory
	AlertMachineLost  AlertRule = "machine-lost"  // the machine's cell, brain or both are lost, or its cell is disconnected
	AlertDisk         AlertRule = "disk-full"
	AlertDiskFailed   AlertRule = "disk-failed" // it returns errors or doesn't respond
	AlertMemory       AlertRule = "memory-full" // of a machine or an app
	AlertVolume       AlertRule = "volume-full"
	AlertCertificate  AlertRule = "certificate"
	AlertTask         AlertRule = "task-failed"
	AlertBackup       AlertRule = "backup-failed"
	AlertDeploy       AlertRule = "deploy-failed"
	AlertCopyBehind   AlertRule = "copy-behind"
	AlertFailover     AlertRule = "failover" // of the leader or a volume
	AlertRollback     AlertRule = "rollback"
	AlertNewVersion   AlertRule = "new-version" // of an image that an app follows
	AlertDelivery     AlertRule = "receiver-failing"
	AlertFailedLogins AlertRule = "failed-logins"
	AlertOperation    AlertRule = "operation-unfinished" // it can neither finish nor undo its work
	AlertBackground   AlertRule = "background-work"      // any other Problem
)

// Limits for alerts.
const (
	MaxAlertReceivers = 20  // in a project
	MaxSilences       = 100 // in a project
	MaxSilenceTime    = 365 * 24 * time.Hour

	DefaultHeartbeat = time.Minute
	MinHeartbeat     = time.Second
)

// An Alert is something that needs a person's attention.
type Alert struct {
	ID      string    `json:"id"`      // such as app/web; the same whenever the same thing goes wrong
	Rule    AlertRule `json:"rule"`    // the kind of trouble, such as app-down
	Subject string    `json:"subject"` // unique name of the app, task, machine, volume or project
	// Project is the project whose users can see the alert. If empty, only users who aren't limited to projects can.
	Project string `json:"project,omitempty"`
	Cell    string `json:"cell,omitempty"` // the machine that reported the problem, if any

	Summary string `json:"summary"`           // such as "web is down"
	Cause   string `json:"cause"`             // why, without secrets; may have several lines
	Command string `json:"command,omitempty"` // the ltc command to type
	Advice  string `json:"advice,omitempty"`  // an explanation of Command, or other steps to take

	Problem string `json:"problem,omitempty"` // the Problem.What, if the alert is about background work

	Since   time.Time `json:"since,omitzero"`    // when the problem began; zero if unknown
	EndedAt time.Time `json:"ended_at,omitzero"` // when the problem ended; zero while the alert is open

	// Expires is set for an alert about a single event, which happened at Since. An alert that is still open at this
	// time is closed without a message.
	Expires time.Time `json:"expires,omitzero"`

	// PartOf is the ID of the alert about the lost machine that caused this problem. Receivers of the machine's alert
	// don't get this alert as well.
	PartOf string `json:"part_of,omitempty"`

	SilencedUntil time.Time `json:"silenced_until,omitzero"` // no message about the alert is sent before this time
}

// An AlertReceiver is notified when an alert begins and when it ends.
type AlertReceiver struct {
	Name string `json:"name"`             // unique: NAME or NAME.PROJECT; chosen by the brain if empty in a request
	URL  string `json:"url" secret:"url"` // where messages are sent; secrets are omitted in responses

	// Project is the project whose alerts the receiver gets. If empty, the receiver gets all alerts, including alerts
	// about machines; only admins can choose that.
	Project string `json:"project,omitempty"`

	// Heartbeat, if set, is how often the leader requests URL, which then gets no alerts. Only for admins.
	Heartbeat Duration `json:"heartbeat,omitzero"`

	// Fields below are set by the brain.

	Kind string `json:"kind,omitempty"` // webhook, email, ntfy, slack, discord, telegram or heartbeat

	// User is the user who added the receiver, or empty for an admin. If set, the project's rules for outgoing
	// connections apply to the receiver.
	User string `json:"user,omitempty"`

	// Owner is the user who added the receiver. The receiver is removed when this user loses the necessary rights.
	Owner Owner `json:"owner,omitzero"`

	SentAt       time.Time `json:"sent_at,omitzero"`       // when the current leader last delivered a message
	Problem      string    `json:"problem,omitempty"`      // why the last attempt failed; empty after a success
	FailingSince time.Time `json:"failing_since,omitzero"` // when the current series of failures began
}

// Hears reports whether the alert a should be sent to r.
func (r AlertReceiver) Hears(a Alert) bool {
	switch {
	case r.Heartbeat > 0:
		return false
	case r.Project == "":
		return a.PartOf == ""
	}
	return a.Project == r.Project
}

// A Silence holds back the messages about some alerts for a while.
type Silence struct {
	ID string `json:"id"` // set by the brain; the same for the same Match and Project

	// Match is the ID, rule or subject of an alert, or a pattern such as web-*. An empty value matches all alerts.
	Match   string    `json:"match,omitempty"`
	Project string    `json:"project,omitempty"` // only this project's alerts; empty: all, which is only for admins
	Until   time.Time `json:"until"`             // when the silence ends
	Reason  string    `json:"reason,omitempty"`  // a note for other users
	User    string    `json:"user,omitempty"`    // the user who added the silence; set by the brain
}

// Covers reports whether s matches the alert a, regardless of when s ends.
func (s Silence) Covers(a Alert) bool {
	if s.Project != "" && s.Project != a.Project {
		return false
	}

	names := []string{a.ID, string(a.Rule), a.Subject}
	if name, project := SplitName(a.Subject); project == s.Project {
		names = append(names, name)
	}

	for _, name := range names {
		if ok, _ := path.Match(s.Match, name); ok || s.Match == name { // Validate refuses malformed patterns
			return true
		}
	}
	return s.Match == ""
}

// Validate returns an ErrInvalid if s can't be added now.
func (s Silence) Validate(now time.Time) error {
	var p problems
	if _, err := path.Match(s.Match, ""); err != nil || len(s.Match) > 300 {
		p.add("can't silence %s: use the name of an app or machine, a rule, or a pattern such as web-*", quote(s.Match))
	}
	if s.Project != "" && !isDNSLabel(s.Project) {
		p.add("invalid project %s: use a-z, 0-9 and hyphens", quote(s.Project))
	}
	if !s.Until.After(now) || s.Until.After(now.Add(MaxSilenceTime)) {
		p.add("a silence must end in the future, and within a year")
	}
	if len(s.Reason) > 300 {
		p.add("the reason for a silence can have at most 300 bytes")
	}
	return p.err()
}

// Validate returns an ErrInvalid if r can't be added. The syntax of the URL is not checked.
func (r AlertReceiver) Validate() error {
	var p problems
	if r.Project != "" && !isDNSLabel(r.Project) {
		p.add("invalid project %s: use a-z, 0-9 and hyphens", quote(r.Project))
	}
	if name, _ := SplitName(r.Name); r.Name != "" && (!isDNSLabel(name) || JoinName(name, r.Project) != r.Name) {
		p.add("invalid name %s of a receiver: use a-z, 0-9 and hyphens, and .PROJECT if it's for a project other than %s",
			quote(r.Name), DefaultProject)
	}
	if len(r.URL) > MaxURLBytes {
		p.add("the URL is longer than %d bytes", MaxURLBytes)
	}
	if r.Heartbeat != 0 && (time.Duration(r.Heartbeat) < MinHeartbeat || r.Project != "") {
		p.add("a heartbeat is for the whole cluster, and its interval must be at least %v", MinHeartbeat)
	}
	return p.err()
}
