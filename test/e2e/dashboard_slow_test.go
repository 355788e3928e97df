package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"lattice/api"
	"lattice/test/tier"
)

// slowShop has a slow path and a failing one, and prints a line that is too long for a phone.
var slowShop = map[string]string{
	"compose.yaml": "services: {web: {build: ., init: true, x-lattice: {routes: [web-shop]}}}\n",
	"Dockerfile": "FROM cluster/shop/box:1\nCOPY . /www/\nRUN echo printed-by-the-build\nEXPOSE 8080\n" +
		"CMD echo The shop is open: $(busybox seq 50) and-that-is-all; exec /bin/busybox httpd -f -p 8080 -h /www\n",
	"index.html":     "hello",
	"cgi-bin/orders": "#!/bin/sh\nsleep 1; printf 'Content-Type: text/plain\\r\\n\\r\\nok'\n",
	"cgi-bin/pay":    "#!/bin/sh\nprintf 'Status: 503 Service Unavailable\\r\\n\\r\\n'\n",
}

// TestDashboardFindsWhatWasSlow goes from a chart to the slowest and failing paths, and on to their requests.
func TestDashboardFindsWhatWasSlow(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "one", "browser")
	h := l.host("one")
	h.up()
	h.bring("cluster/shop/box:1", boxImage(t))
	h.script(h.folder("shop", slowShop), "ltc compose up --detach --wait")
	for _, path := range []string{"/", "/cgi-bin/orders/17", "/cgi-bin/orders/18?page=2", "/cgi-bin/pay"} {
		if _, _, err := h.get("web-shop."+domain, path); err != nil {
			t.Fatal(err)
		}
	}

	requested := time.Now()
	eventually(t, time.Minute, "the charts reach past the requests", func() string {
		at := query[api.MetricsSeries](h, "/history?project=shop").At
		return either(at.After(requested), at.String())
	})
	has(t, h.ltc("logs", "web.shop", "--no-follow", "--where", "status>=500"), "/cgi-bin/pay")
	has(t, h.ltc("logs", "--project", "shop", "--summary"), "4 requests", "GET /cgi-bin/orders/:id", "503 at ")

	b := newBrowser(l.host("browser"), "https://"+h.addr+":7443")
	b.logIn(h.token())
	b.zoomToPaths()
	b.buildsAreApart()
	b.logOnAPhone()
	b.mustHaveNoErrors()
}

func (b *browser) zoomToPaths() {
	b.t.Helper()
	b.open("/apps/web.shop")
	b.see("last: revision")
	b.review("slow-app")
	b.dragMouse()
	b.see("Zoom out")
	b.until("the charts share a cursor", "[...document.querySelectorAll('.readout .when')].every((e) => e.innerText)")
	b.click("Show requests")
	b.seeLines("4 lines")
	b.see("GET /cgi-bin/pay → 503 in")

	eval[bool](b, "!history.back()")
	b.click("Slowest paths")
	b.see("4 requests in the selected time, of which 1 failed.")
	b.review("slow-metrics")
	b.click("GET /cgi-bin/orders/:id")
	b.see("pattern=/cgi-bin/orders/:id")
	b.see("→ 200 in")
	b.until("the other paths are left out", "!document.querySelector('.log').innerText.includes('/pay')")

	eval[bool](b, "!history.back()")
	b.clickOn("the failing path", `document.querySelectorAll('[aria-label="Failing paths"] a')`)
	b.seeLines("1 line")
	b.clickOn("the request", "document.querySelectorAll('.log button.t')")
	b.see("status 503")
	b.review("slow-request")

	b.open("/projects/shop/metrics?since=2020-01-01T00:00:00Z&until=2020-01-02T00:00:00Z")
	b.see("0 requests in the selected time")
	b.click("Zoom out")
	b.see("4 requests in the last hour")

	// Only the charts follow the measurements, because a summary reads the whole access log.
	eval[bool](b, recordRequests)
	b.until("the charts are loaded again", "requested.some((path) => path.startsWith('/history'))")
	if got := fmt.Sprint(eval[[]string](b, "requested")); strings.Contains(got, "/requests") {
		b.t.Errorf("an open page asks for %s", got)
	}
	b.review("slow-project")

	b.look(390, 800, "light")
	b.swipe()
	b.see("4 requests in the selected time")
}

func (b *browser) buildsAreApart() {
	b.t.Helper()
	b.look(1440, 900, "light")
	b.open("/projects/shop/logs")
	b.see("The shop is open")
	text := eval[string](b, "document.querySelector('main').innerText")
	for _, unwanted := range []string{"printed-by-the-build", "RTR", "CELL"} {
		if strings.Contains(text, unwanted) {
			b.t.Errorf("the project's log has %s:\n%s", unwanted, text)
		}
	}
	b.review("slow-logs")

	b.click("Builds")
	b.fill("input[aria-label='Filter lines']", "/printed-by|shop is open/")
	b.see("printed-by-the-build")
	b.until("the app's lines are left out", "!document.querySelector('.log').innerText.includes('The shop is open')")
}

func (b *browser) logOnAPhone() {
	b.t.Helper()
	b.look(390, 800, "light")
	b.open("/apps/web.shop/logs?source=APP")
	b.see("and-that-is-all")
	b.until("each line is wrapped, and none is cut off", `[...document.querySelectorAll('.log, .log .line')].every((e) =>
		e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight)`)

	b.open("/apps/web.shop/logs")
	b.fill("input[aria-label='Filter lines']", "duration>900ms"+kb.Enter)
	b.see("duration>900ms ×")
	b.see("GET /cgi-bin/orders/17")
	b.click("Filters")
	b.see("All sources")
}

// seeLines waits until the log has this status, such as "2 lines".
func (b *browser) seeLines(status string) {
	b.t.Helper()
	b.until("the log has "+status, "document.querySelector('.logbar [role=status]')?.innerText === "+js(status))
}

// acrossChart returns points on the first chart, from near its left edge to its right edge.
func (b *browser) acrossChart() (xs []float64, y float64) {
	b.t.Helper()
	b.drawn()
	b.drawn() // charts follow a frame later
	box := eval[struct{ X, Y, Width, Height float64 }](b,
		"((e) => (e.scrollIntoViewIfNeeded(), e.getBoundingClientRect().toJSON()))(document.querySelector('.u-over'))")
	return []float64{box.X + box.Width/10, box.X + box.Width/2, box.X + box.Width - 1}, box.Y + box.Height/2
}

// dragMouse selects the latest part of the first chart, and leaves the mouse there.
func (b *browser) dragMouse() {
	b.t.Helper()
	xs, y := b.acrossChart()
	mouse := func(kind input.DispatchMouseEventType, x float64) {
		send(b, input.DispatchMouseEvent, input.DispatchMouseEventParams{Type: kind, X: x, Y: y, Button: input.MouseButtonLeft, ClickCount: 1})
	}

	mouse(input.DispatchMouseEventTypeMouseMoved, xs[0])
	mouse(input.DispatchMouseEventTypeMousePressed, xs[0])
	mouse(input.DispatchMouseEventTypeMouseMoved, xs[1])
	mouse(input.DispatchMouseEventTypeMouseMoved, xs[2])
	mouse(input.DispatchMouseEventTypeMouseReleased, xs[2])
	mouse(input.DispatchMouseEventTypeMouseMoved, xs[1])
}

// swipe is dragMouse with a finger.
func (b *browser) swipe() {
	b.t.Helper()
	xs, y := b.acrossChart()
	touch := func(kind input.DispatchTouchEventType, points ...*input.TouchPoint) {
		send(b, input.DispatchTouchEvent, input.DispatchTouchEventParams{Type: kind, TouchPoints: append([]*input.TouchPoint{}, points...)})
	}

	touch(input.DispatchTouchEventTypeTouchStart, &input.TouchPoint{X: xs[0], Y: y})
	touch(input.DispatchTouchEventTypeTouchMove, &input.TouchPoint{X: xs[1], Y: y})
	touch(input.DispatchTouchEventTypeTouchMove, &input.TouchPoint{X: xs[2], Y: y})
	touch(input.DispatchTouchEventTypeTouchEnd)
}

// send gives the browser a command of its protocol.
func send[P any](b *browser, command cdp.Command[P, cdp.Empty], params P) {
	b.t.Helper()
	b.run(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, command, params)
		return err
	}))
}
