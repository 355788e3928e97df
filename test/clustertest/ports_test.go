package clustertest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestHTTPS(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	a := c.AddCell("a", "--router")
	c.Create("web", 1, app.Spec{})

	info, err := c.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(info.AppsCA))
	for _, router := range []*clustertest.Node{c.Brain, a} {
		via := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots},
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "tcp", router.HTTPS)
			}}
		t.Cleanup(via.CloseIdleConnections)
		c.Wait("the app responds over HTTPS", func() bool {
			resp, err := (&http.Client{Transport: via}).Get("https://web.lattice.test")
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			return resp.StatusCode == http.StatusOK
		})
	}
}

func TestTCPRoute(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})
	a := c.Status("web").App
	a.PortRoutes = []app.PortRoute{{}}

	a, err := c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false)
	if err != nil {
		t.Fatal(err)
	}

	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	c.Wait("the TCP route works", func() bool {
		resp, err := http.Get("http://" + net.JoinHostPort(host, strconv.Itoa(a.PortRoutes[0].ExternalPort)))
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
}

func TestSSH(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})

	info, err := c.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(info.SSH.HostKey))
	if err != nil {
		t.Fatal(err)
	}

	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	connect := func(token string) (*ssh.Client, error) {
		return ssh.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(info.SSH.Port)), &ssh.ClientConfig{
			User: "web", Auth: []ssh.AuthMethod{ssh.Password(token)}, HostKeyCallback: ssh.FixedHostKey(key),
		})
	}

	if _, err := connect("guessed"); err == nil {
		t.Error("a wrong token gives access")
	}

	client, err := connect(c.Ready.Token)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	session, err := client.NewSession()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := session.Output("echo hello"); err != nil || string(out) != "hello\n" {
		t.Errorf("got %q, %v", out, err)
	}
}

func TestTaskCallback(t *testing.T) { clustertest.Virtual(t, testTaskCallback) }

func testTaskCallback(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	received := make(chan app.Task, 1)
	receiver := clustertest.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var task app.Task
		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = json.Unmarshal(body, &task)
		}
		if err != nil {
			t.Error(err)
		}
		received <- task
	}))
	defer receiver.Close()

	task := app.Task{Name: "job", App: app.App{Spec: app.Spec{Image: clustertest.Image, Command: []string{"exit", "3"}}}}
	task.CallbackURL = receiver.URL
	if _, err := c.CreateTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	if got := <-received; got.Name != "job" || !got.Failed || *got.ExitCode != 3 {
		t.Errorf("got %+v", got)
	}
}

// TestRouterPort checks that apps can ask for a port that the router uses itself: then the first
// one gets the requests for the machine's address, and the next one when that is gone.
func TestRouterPort(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	_, text, _ := net.SplitHostPort(c.Brain.HTTP)
	port, _ := strconv.Atoi(text)

	for _, name := range []string{"web", "another"} {
		_, err := c.CreateApp(t.Context(), app.App{
			Name: name, Spec: app.Spec{Image: clustertest.Image}, Scale: app.Scale{Instances: 1},
			Routing: app.Routing{PortRoutes: []app.PortRoute{{ExternalPort: port}}},
		}.WithDefaults())
		if err != nil {
			t.Fatal(err)
		}
	}

	answers := func(name string) func() bool {
		return func() bool {
			resp, err := http.Get("http://" + c.Brain.HTTP)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			return err == nil && strings.Contains(string(body), "from "+name+"/0")
		}
	}
	c.Wait("the first app answers", answers("web"))
	if a := c.Status("another").PortAddresses[0]; !strings.Contains(a.Problem, "web asked for it first") {
		t.Errorf("got %+v", a)
	}

	c.WaitRunning("another", 1)
	if err := c.RemoveApp(t.Context(), "web", false); err != nil {
		t.Fatal(err)
	}
	c.Wait("the second app answers", answers("another"))
}

// TestPortInUse checks that an app isn't created if another program has the port of its route, on
// the machine of any router.
func TestPortInUse(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	a := c.AddCell("a", "--router")
	for machine, router := range map[string]string{"the brain's machine": c.Brain.HTTP, "cell a": a.HTTP} {
		host, _, _ := net.SplitHostPort(router)
		other, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()

		port := other.Addr().(*net.TCPAddr).Port
		c.Wait("the port on "+machine+" is known to be in use", func() bool {
			_, err := c.DryRunCreate(t.Context(), app.App{
				Name: "web", Spec: app.Spec{Image: clustertest.Image}, Scale: app.Scale{Instances: 1},
				Routing: app.Routing{PortRoutes: []app.PortRoute{{ExternalPort: port}}},
			}.WithDefaults())
			return errors.Is(err, app.ErrPortInUse) && strings.Contains(err.Error(),
				strconv.Itoa(port)+" is used by clustertest") && strings.Contains(err.Error(), " on "+machine)
		})
	}
}

func TestStopDuringALongRequest(t *testing.T) { clustertest.Virtual(t, testStopDuringALongRequest) }

func testStopDuringALongRequest(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})

	ended := make(chan int, 1)
	go func() {
		status, _ := c.Get("web", "/sleep/20s")
		ended <- status
	}()
	time.Sleep(time.Second)

	c.Brain.Stop() // fails the test if the brain returns an error
	if status := <-ended; status == http.StatusOK {
		t.Error("the request ended before the router had to abort it")
	}
}
