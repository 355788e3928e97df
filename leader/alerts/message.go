package alerts

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/internal/messenger"
)

// maxListed is how many alerts a message names if it's about several.
const maxListed = 20

// A payload is the body of a webhook, besides the title and the text.
type payload struct {
	Status  string `json:"status"` // firing, resolved or test
	Cluster string `json:"cluster"`
	*app.Alert
	Alerts []app.Alert `json:"alerts,omitempty"` // instead of Alert, if the message is about several
}

// message returns the message for notices that all say the same of their alerts.
func (s *Set) message(due []notice) (m messenger.Message) {
	if len(due) == 0 {
		return m
	}

	body := payload{Status: "firing", Cluster: s.cfg.Cluster}
	var lines []string
	for i, n := range due {
		a := n.Alert
		if !n.over {
			a.EndedAt = time.Time{} // a late message is followed by another message
		} else { // it may have become another kind of trouble since the first message
			a.Summary = cmp.Or(n.FirstSummary, a.Summary)
			a.Rule = cmp.Or(n.FirstRule, a.Rule)
		}

		body.Alerts = append(body.Alerts, a)
		if i >= maxListed {
			continue
		}

		lines = append(lines, "- "+a.Summary)
		if !n.over {
			lines = append(lines, "  "+strings.ReplaceAll(a.Cause, "\n", "\n  "), "  Run: "+a.Command)
		}
	}

	a := body.Alerts[0]
	m.Title = a.Summary
	m.Resolved = due[0].over
	switch {
	case len(due) > 1:
		m.Title = fmt.Sprintf("%d alerts", len(due))
		if len(due) > maxListed {
			lines = append(lines, fmt.Sprintf("- and %d more", len(due)-maxListed))
		}
		if !m.Resolved {
			lines = append(lines, "", "Run: ltc alerts", "This lists them all.")
		}
	case m.Resolved:
		lines = []string{"Resolved after " + human.Age(a.EndedAt.Sub(a.Since)) + "."}
		if a.Rule == app.AlertMachineLost { // more may have happened since the first message
			lines = append(lines, "", "While it lasted: "+a.Cause)
		}
	default:
		lines = []string{a.Cause, "", "Run: " + a.Command, a.Advice}
	}

	if len(due) == 1 {
		body.Alert = &a
		body.Alerts = nil
	}
	if m.Resolved {
		m.Title = "Resolved: " + m.Title
		body.Status = "resolved"
	}

	m.Text = strings.TrimSpace(strings.Join(lines, "\n")) + "\n\nCluster: " + s.cfg.Cluster
	m.JSON = body
	return m
}

// testMessage returns the message of 'ltc alert test'.
func (s *Set) testMessage(r app.AlertReceiver) messenger.Message {
	of := "all alerts"
	if r.Project != "" {
		of = "the alerts of the project " + r.Project
	}
	return messenger.Message{
		Title: "Test message from Lattice",
		JSON:  payload{Status: "test", Cluster: s.cfg.Cluster},
		Text:  fmt.Sprintf("The receiver %s works, and gets %s.\n\nCluster: %s", r.Name, of, s.cfg.Cluster),
	}
}
