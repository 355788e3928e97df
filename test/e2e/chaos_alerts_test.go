package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// alertLimit is how long an alert or its all-clear may take. One that keeps coming back takes minutes to end.
const alertLimit = 10 * time.Minute

// An alertMessage is what a webhook gets.
type alertMessage struct{ Status, ID, Title, Text string }

// An alertLog is a webhook that remembers its messages.
type alertLog struct {
	mu  sync.Mutex
	all []alertMessage
}

func (l *alertLog) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var m alertMessage
	_ = json.NewDecoder(r.Body).Decode(&m) // an empty message isn't expected either
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, m)
}

func (l *alertLog) messages() []alertMessage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.all)
}

func (l *alertLog) count(status string) int {
	return len(slices.DeleteFunc(l.messages(), func(m alertMessage) bool { return m.Status != status }))
}

// receiveAlerts adds a webhook that every brain reaches on its own machine, whatever the faults.
func (c *chaos) receiveAlerts() {
	const address = "127.0.0.1:9093"
	c.alerts = &alertLog{}
	for _, h := range c.brains {
		srv := &http.Server{Handler: c.alerts}
		go srv.Serve(h.listen(address))
		c.t.Cleanup(func() { srv.Close() })
	}

	for _, rule := range []app.AlertRule{app.AlertDisk, app.AlertMemory} { // of the machine that runs the test
		c.brain.ltc("alert", "silence", string(rule), "--for", "240h")
	}
	c.brain.ltc("alert", "receiver", "add", "http://"+address)
}

// checkAlerts checks that each lasting fault gives one alert and one all-clear, and that some quiet minutes give none.
func (c *chaos) checkAlerts(quietMinutes string) {
	if quietMinutes == "" || len(c.broken) > 0 {
		return
	}

	minutes, err := strconv.ParseFloat(quietMinutes, 64)
	if err != nil {
		c.t.Fatal(err)
	}
	if len(c.faults) > 0 {
		time.Sleep(30 * time.Second) // for the message about the last failover
	}

	c.awaitAllClear()
	for _, next := range []func() (id string, f fault){c.loseCell, c.unplugCell, c.loseLeader, c.loseFollower, c.crashLoop} {
		id, f := next()
		if f.do == nil {
			continue
		}

		before := len(c.alerts.messages())
		c.inject(fault{f.name, func() (func(app.Instance) bool, func()) {
			mayChange, heal := f.do()
			return mayChange, func() {
				eventually(c.t, alertLimit, "there is an alert", func() string { return either(len(c.alerts.messages()) > before, "none") })
				time.Sleep(15 * time.Second) // for any others
				heal()
			}
		}})

		c.awaitAllClear()
		got := c.alerts.messages()[before:]
		if len(got) != 2 || got[0].ID != id || got[1].ID != id || got[1].Status != "resolved" || !strings.Contains(got[0].Text, "Run: ltc ") {
			c.broken = append(c.broken, fmt.Sprintf("%s: want one alert %s and one all-clear, got %+v", f.name, id, got))
		}
	}

	before := len(c.alerts.messages())
	time.Sleep(time.Duration(minutes * float64(time.Minute)))
	if got := c.alerts.messages()[before:]; len(got) > 0 {
		c.broken = append(c.broken, fmt.Sprintf("%v quiet minutes gave alerts: %+v", minutes, got))
	}

	for _, m := range c.alerts.messages() {
		c.t.Logf("%s\n%s", m.Title, m.Text)
	}
}

// awaitAllClear waits until every alert that was sent has had its all-clear.
func (c *chaos) awaitAllClear() {
	eventually(c.t, alertLimit, "all alerts are over", func() string {
		last := map[string]string{}
		for _, m := range c.alerts.messages() {
			last[m.ID] = m.Status
		}

		for id, status := range last {
			if status != "resolved" {
				return id + " isn't"
			}
		}
		return ""
	})
}

func (c *chaos) loseCell() (string, fault) {
	h := c.cells[0]
	return "machine/" + h.name, fault{"cell lost for long", func() (func(app.Instance) bool, func()) {
		return onCell(h), c.kill(h, 0, "cell")
	}}
}

func (c *chaos) unplugCell() (string, fault) {
	h := c.cells[1]
	return "machine/" + h.name, fault{"cable out for long", func() (func(app.Instance) bool, func()) { return onCell(h), c.unplug(h, 0) }}
}

func (c *chaos) loseLeader() (string, fault)   { return c.loseBrain("leader") }
func (c *chaos) loseFollower() (string, fault) { return c.loseBrain("follower") }

// loseBrain returns no fault for a single brain: only the missing heartbeat tells of that.
func (c *chaos) loseBrain(role string) (string, fault) {
	if len(c.brains) == 1 {
		return "", fault{}
	}

	leader, _ := c.brain.brainsAreWell(c.brain.token(), len(c.brains))
	i := max(0, slices.IndexFunc(c.brains, func(h *host) bool { return (h.name == leader) == (role == "leader") }))
	return "machine/" + c.brains[i].name, fault{role + " lost for long", func() (func(app.Instance) bool, func()) {
		c.router.Store(c.brains[(i+1)%len(c.brains)])
		time.Sleep(200 * time.Millisecond) // for the requests to the last router
		return none, c.kill(c.brains[i], 0, "brain")
	}}
}

func (c *chaos) crashLoop() (string, fault) {
	return "app/broken", fault{"crash loop", func() (func(app.Instance) bool, func()) {
		c.brain.ltc("create", "broken", "lattice/hello", "--no-wait", "--", "/no/such/program")
		return none, func() { c.brain.ltc("remove", "broken") }
	}}
}
