package apps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"lattice/app"
	"lattice/apply/await"
	"lattice/cli/cmdutil"
)

// The sample app, whose image is embedded in the binary.
const (
	sampleName  = "hello"
	sampleImage = "lattice/hello"
)

// RunSample creates the sample app if necessary, and prints the response to a request through the router.
func RunSample(ctx context.Context, st *cmdutil.Streams) error {
	b, err := cmdutil.Client()
	if err != nil {
		return err
	}

	ltc := cmdutil.ClientProgram()
	a := app.App{Name: sampleName, Spec: app.Spec{Image: sampleImage}, Scale: app.Scale{Instances: 1}}
	st.Info("\nCreating the sample app: %s create %s %s", ltc, sampleName, sampleImage)
	if _, err := b.CreateApp(ctx, a); err != nil && !errors.Is(err, app.ErrExists) {
		return fmt.Errorf("create the sample app: %w", err)
	}

	e := newEngine(st, b, cmdutil.WaitFlags{Timeout: cmdutil.DefaultTimeout})
	s, err := await.Ready(ctx, e, sampleName, app.Status{})
	if err != nil {
		return err
	}
	if len(s.URLs) == 0 {
		return errors.New("the sample app has no route")
	}

	info, err := b.Info(ctx)
	if err != nil {
		return err
	}

	host := s.App.PrimaryRoute(info.Domain).Host
	answer, err := getFromRouter(ctx, info.RouterURL, app.Routers{Domain: info.Domain}.Host(host))
	if err != nil {
		return fmt.Errorf("connect to the sample app: %w", err)
	}

	fmt.Fprintf(st.Out, "\n%s\n\n", st.Out.Paint(cmdutil.Green, s.URLs[0]))
	for line := range strings.Lines(answer) {
		fmt.Fprintf(st.Out, "  %s", st.Out.Sanitize(strings.TrimRight(line, "\n"))+"\n")
	}

	st.Info("\nTry next:")
	var t cmdutil.Table
	t.Row("", "curl "+s.URLs[0], "send the same request again")
	t.Row("", ltc+" scale hello 3", "run three instances")
	t.Row("", ltc+" logs hello", "stream their logs")
	t.Row("", "curl "+s.URLs[0]+"/exit", "crash one; Lattice restarts it")
	t.Row("", ltc+" create web IMAGE", "run your own app")
	t.Write(st.Err)
	return nil
}

// getFromRouter sends a GET request for a host to the HTTP port of the router on this machine, no matter what the host resolves to.
func getFromRouter(ctx context.Context, routerURL, host string) (string, error) {
	u, err := url.Parse(routerURL)
	if err != nil {
		return "", err
	}
	u.Host = host + strings.TrimPrefix(u.Host, u.Hostname())

	port := u.Port()
	if port == "" {
		port = "80"
	}

	client := http.Client{
		Timeout: 10 * time.Second,
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
			},
		},
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return "", err
	}

	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("it responded %s: %s", resp.Status, body)
	}
	return string(body), err
}
