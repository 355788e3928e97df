package probe

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/sessions"
)

const maxHeaderBytes = 64 << 10

// An answer is what an instance has done with a request. The zero value means that it has accepted no connection.
type answer struct {
	isOpen bool

	// code is the HTTP status, or 0 if there was none.
	code int
}

func (a answer) satisfies(page Page) bool {
	if page.OnlyPort {
		return a.isOpen
	}
	return a.code != 0 && a.code < http.StatusInternalServerError
}

// portNow returns the container's port to which a page leads now, or 0 if the app has no such page.
func portNow(s app.Status, page Page) int {
	pages := pagesOf(s)
	if i := slices.IndexFunc(pages, page.Is); i >= 0 {
		return pages[i].Port
	}
	return 0
}

// request makes the nth request for a page of s. The instances take turns, and one that sleeps is woken.
func (p Prober) request(ctx context.Context, s app.Status, page Page, n int, timeout time.Duration) answer {
	port := portNow(s, page)
	instances := slices.DeleteFunc(servingInstances(s), func(in app.Instance) bool {
		return !slices.ContainsFunc(in.Ports, func(mapping app.PortMapping) bool { return mapping.Container == port })
	})
	if len(instances) == 0 {
		return answer{}
	}

	// Some servers complain about a client that says nothing, so they get no connection if the cell's report is enough.
	in := instances[n%len(instances)]
	if page.OnlyPort && listensOn(in, port) {
		return answer{isOpen: true}
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// Routers connect to the instance's address, so a server that only listens on localhost doesn't count.
	conn, err := p.Open(ctx, in, sessions.Request{Kind: sessions.KindDial, Host: cmp.Or(in.IP, "localhost"), Port: port})
	if err != nil {
		return answer{}
	}
	defer conn.Abort()
	defer context.AfterFunc(ctx, conn.Abort)()

	if _, err := sessions.WaitOpened(conn); err != nil {
		return answer{}
	}
	if page.OnlyPort || conn.Send(sessions.ChanStdin, requestFor(s, page)) != nil {
		return answer{isOpen: true}
	}
	return answer{isOpen: true, code: statusIn(sessions.ReadStream(conn, sessions.ChanStdout))}
}

func listensOn(in app.Instance, port int) bool {
	return len(app.FindClosedPorts([]int{port}, in.Listeners)) == 0
}

// requestFor returns a request like those that the router sends for a page.
func requestFor(s app.Status, page Page) []byte {
	// Only the URLs have the cluster's domain.
	host := page.Host
	for _, text := range s.URLs {
		if u, err := url.Parse(text); err == nil && !strings.Contains(host, ".") && strings.HasPrefix(u.Hostname(), host+".") {
			host = u.Hostname()
		}
	}

	r := http.Request{URL: &url.URL{Path: page.Path}, Host: strings.Replace(host, "*", "www", 1), Close: true}
	r.Header = http.Header{"User-Agent": {"lattice-probe"}, "Accept": {"*/*"}, "X-Forwarded-Proto": {"https"}}
	var written bytes.Buffer
	if r.Write(&written) != nil {
		return nil
	}
	return written.Bytes()
}

// statusIn returns the status of the final HTTP response in a stream, or 0.
func statusIn(stream io.Reader) int {
	buffered := bufio.NewReader(io.LimitReader(stream, maxHeaderBytes))
	for {
		// Closing the response's body would read that to its end.
		response, err := http.ReadResponse(buffered, nil)
		if err != nil {
			return 0
		}
		if response.StatusCode >= http.StatusOK {
			return response.StatusCode
		}
	}
}
