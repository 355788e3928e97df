package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"lattice/app"
	"lattice/test/tier"
)

// A frontend, and an API on a second host that answers any origin with the request's token and cookies.
const frontendAndAPI = `
services:
  web:
    image: cluster/shop/box:v1
    init: true
    command: [sh, -c, 'echo "<h1>The frontend</h1>" >/tmp/index.html; busybox httpd -f -h /tmp']
    x-lattice: {routes: ["web-shop:80"]}
  api:
    image: cluster/shop/box:v1
    init: true
    command: [busybox, httpd, -f, -h, /www]
    configs: [{source: orders, target: /www/cgi-bin/orders, mode: 0755}]
    x-lattice: {routes: ["api-shop:80"]}
configs:
  orders:
    content: |
      #!/bin/sh
      printf 'Access-Control-Allow-Origin: %s\r\nAccess-Control-Allow-Credentials: true\r\n\r\n' "$$HTTP_ORIGIN"
      echo "orders for [$$HTTP_AUTHORIZATION] with cookies [$$HTTP_COOKIE]"
`

func TestForkLoginInABrowser(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	a := newLab(t, "a").host("a")
	a.up()
	a.bring("shop/box:v1", boxImage(t))
	a.script(a.folder("shop", map[string]string{"compose.yaml": frontendAndAPI}), "ltc compose up -d --wait; ltc fork shop staging")

	var fork app.ForkStatus
	if err := json.Unmarshal([]byte(a.ltc("fork", "show", "staging", "-o", "json")), &fork); err != nil {
		t.Fatal(err)
	}

	b := newBrowser(a, "")
	visit := func(host string) {
		b.run(chromedp.Navigate("http://" + host + ".lattice.localhost/"))
		b.see("The frontend")
	}
	expectOrders := func(who, credentials, want string) {
		t.Helper()
		eval[bool](b, fmt.Sprintf(`(window.result = '', fetch('http://api-staging.lattice.localhost/cgi-bin/orders',
			{credentials: %q, headers: {Authorization: 'Bearer of-the-app'}})
			.then((r) => r.text(), () => 'refused').then((text) => (window.result = text)), true)`, credentials))
		b.until("the API has answered", "window.result")
		if got := strings.TrimSpace(eval[string](b, "window.result")); got != want {
			t.Errorf("%s: got %q, want %q", who, got, want)
		}
	}

	visit("fork:" + fork.Password + "@web-staging")
	visit("web-staging")
	expectOrders("the fork's frontend", "include", "orders for [Bearer of-the-app] with cookies []")
	expectOrders("a request that can't be told from a stranger's", "omit", "refused")

	visit("web-shop")
	expectOrders("another project's page in the same browser", "include", "refused")
}
