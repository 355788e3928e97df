package clustertest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// An inbox is a webhook that remembers the alerts in its messages.
type inbox struct {
	*httptest.Server
	mu       sync.Mutex
	broken   bool
	pings    int
	messages []alertMessage
}

type alertMessage struct {
	app.Alert
	Status string
	Alerts []app.Alert
	at     time.Time
}

func newInbox(t *testing.T) *inbox {
	in := &inbox{}
	in.Server = clustertest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		in.mu.Lock()
		defer in.mu.Unlock()

		m := alertMessage{at: time.Now()}
		switch {
		case in.broken:
			w.WriteHeader(http.StatusBadGateway)
		case json.NewDecoder(r.Body).Decode(&m) != nil:
			in.pings++
		case len(m.Alerts) == 0:
			in.messages = append(in.messages, m)
		}

		for _, m.Alert = range m.Alerts {
			in.messages = append(in.messages, m)
		}
	}))
	t.Cleanup(in.Close)
	return in
}

func (in *inbox) with(f func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	f()
}

// about returns the messages about an alert.
func (in *inbox) about(id string) (all []alertMessage) {
	in.with(func() {
		all = slices.DeleteFunc(slices.Clone(in.messages), func(m alertMessage) bool { return m.ID != id })
	})
	return all
}

// await waits until the last message about an alert has a status, and returns it. On a busy machine an alert may come and go
// more than once, but no message is ever repeated.
func (in *inbox) await(t *testing.T, c *clustertest.Cluster, id, status string) alertMessage {
	t.Helper()
	var all []alertMessage
	c.Wait(id+" is "+status, func() bool { all = in.about(id); return len(all) > 0 && all[len(all)-1].Status == status })
	for i, m := range all {
		if want := []string{"firing", "resolved"}[i%2]; m.Status != want {
			t.Errorf("message %d about %s is %s, want %s: %+v", i, id, m.Status, want, all)
		}
	}
	return all[len(all)-1]
}

func hasAlert(t *testing.T, who caller, id string) bool {
	all, _ := who.Alerts(t.Context()) // there may be no leader for a moment
	return slices.ContainsFunc(all, func(a app.Alert) bool { return a.ID == id })
}

var crasher = app.App{
	Name: "crasher", Spec: app.Spec{Image: clustertest.Image, Command: []string{"exit", "3"}}, Scale: app.Scale{Instances: 1},
}

//test:race
func TestAlerts(t *testing.T) {
	clustertest.Virtual(t, testAlerts)
}

func testAlerts(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	cell := c.AddCell("a")
	admin := caller{c.Client, c.Ready.Token}
	editor := addUser(t, c, "editor", "shop")
	all := newInbox(t)
	shop := newInbox(t)
	beats := newInbox(t)

	must(c.CreateApp(ctx, crasher))(t)
	c.Wait("it's listed without a receiver", func() bool { return hasAlert(t, admin, "app/crasher") })
	added := must(c.AddAlertReceiver(ctx, app.AlertReceiver{URL: all.URL + "/hush"}))(t)
	again := must(c.AddAlertReceiver(ctx, app.AlertReceiver{URL: all.URL + "/hush"}))(t)
	if again != added || strings.Contains(added.URL, "hush") {
		t.Errorf("added %+v, and then %+v", added, again)
	}
	must(c.AddAlertReceiver(ctx, app.AlertReceiver{URL: shop.URL, Project: "shop"}))(t)
	must(c.AddAlertReceiver(ctx, app.AlertReceiver{URL: beats.URL, Heartbeat: app.Duration(time.Second)}))(t)
	if m := all.await(t, c, "app/crasher", "firing"); !strings.Contains(m.Cause, "crasher/0") || !strings.HasPrefix(m.Command, "ltc ") {
		t.Errorf("got %+v", m)
	}
	must(0, c.RemoveApp(ctx, "crasher", false))(t)
	all.await(t, c, "app/crasher", "resolved")

	// A lost machine is one message, and one for each project that has suffered.
	for _, name := range []string{"web.shop", "db.shop"} {
		c.Create(name, 1, app.Spec{})
	}
	cell.PowerOff()
	all.await(t, c, "machine/a", "firing")
	shop.await(t, c, "machine/a/shop", "firing")
	if hasAlert(t, editor, "machine/a") || !hasAlert(t, editor, "machine/a/shop") || hasAlert(t, admin, "machine/a/shop") {
		t.Errorf("the editor sees %+v, and the admin %+v", must(editor.Alerts(ctx))(t), must(c.Alerts(ctx))(t))
	}
	got := slices.Concat(all.about("app/web.shop"), all.about("machine/a/shop"), shop.about("machine/a"), shop.about("app/crasher"))
	if len(got) > 0 {
		t.Errorf("got %+v", got)
	}

	// What a receiver doesn't take is reported, and sent later.
	all.with(func() { all.broken = true })
	cell.Start()
	c.Wait("the receiver is a problem", func() bool {
		return slices.ContainsFunc(must(c.Problems(ctx))(t), func(p app.Problem) bool { return p.Rule == app.AlertDelivery })
	})
	err := c.TestAlertReceiver(ctx, added.Name)
	if err == nil || !strings.Contains(err.Error(), "502") || strings.Contains(err.Error(), "hush") {
		t.Errorf("the test of a broken receiver: %v", err)
	}
	all.with(func() { all.broken = false })
	must(0, c.TestAlertReceiver(ctx, added.Name))(t)
	all.await(t, c, "machine/a", "resolved")
	shop.await(t, c, "machine/a/shop", "resolved")

	// A silence holds a message back until it ends.
	silence := must(editor.AddSilence(ctx, app.Silence{Match: "job", Until: time.Now().Add(time.Hour)}))(t)
	for _, name := range []string{"job.shop", "other.shop"} {
		must(c.CreateTask(ctx, app.Task{Name: name, App: app.App{Spec: app.Spec{Image: clustertest.Image, Command: []string{"exit", "1"}}}}))(t)
		c.Wait(name+" has an alert", func() bool { return hasAlert(t, editor, "task/"+name) })
	}
	shop.await(t, c, "task/other.shop", "firing")
	if len(shop.about("task/job.shop")) > 0 {
		t.Error("a silenced alert was sent")
	}
	must(0, editor.RemoveSilence(ctx, silence.ID))(t)
	shop.await(t, c, "task/job.shop", "firing")

	// An editor's receiver follows the project's rules, and goes away with the editor.
	own := must(editor.AddAlertReceiver(ctx, app.AlertReceiver{URL: shop.URL, Name: "own"}))(t)
	if err := editor.TestAlertReceiver(ctx, own.Name); err == nil || own.Name != "own.shop" {
		t.Errorf("%s has reached the brain's loopback address", own.Name)
	}
	_, err = editor.AddAlertReceiver(ctx, app.AlertReceiver{URL: beats.URL, Heartbeat: app.Duration(time.Minute)})
	if !errors.Is(err, api.ErrForbidden) {
		t.Errorf("an editor's heartbeat: %v", err)
	}
	must(0, c.RemoveUser(ctx, "shop-editor"))(t)
	c.Wait("its receiver is gone", func() bool { return !strings.Contains(fmt.Sprint(must(c.AlertReceivers(ctx))(t)), own.Name) })
	c.Wait("there were heartbeats", func() (ok bool) { beats.with(func() { ok = beats.pings > 1 }); return ok })
}

func TestAlertsSurviveFailover(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	ctx := t.Context()
	in := newInbox(t)
	must(c.AddAlertReceiver(ctx, app.AlertReceiver{URL: in.URL}))(t)
	must(c.CreateApp(ctx, crasher))(t)
	sent := in.await(t, c, "app/crasher", "firing")
	c.Wait("the leader knows that it was sent", func() bool {
		all, _ := c.AlertReceivers(ctx)
		return len(all) == 1 && all[0].SentAt.After(sent.at)
	})

	leader := c.Leader()
	leader.PowerOff()
	in.await(t, c, "machine/"+leader.Name, "firing")
	leader.Start()
	in.await(t, c, "machine/"+leader.Name, "resolved")
	c.Wait("the app is removed", func() bool {
		err := c.RemoveApp(ctx, "crasher", false)
		return err == nil || errors.Is(err, app.ErrNotFound)
	})
	in.await(t, c, "app/crasher", "resolved")
}
