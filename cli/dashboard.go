package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"lattice/api/client"
	"lattice/cli/cmdutil"
)

func newDashboard(st *cmdutil.Streams) *cobra.Command {
	var stay, print bool
	var listen string
	cmd := &cobra.Command{
		Use:     "dashboard",
		Aliases: []string{"ui"},
		Short:   "Open the dashboard in a browser, logged in",
		Long: `Open the dashboard in a browser, logged in as the current user.

The login link works once, within a minute. If your system doesn't trust the brain's
certificate, which is the default, the browser connects through this command instead.
It verifies the certificate, listens on this machine only, and runs until you press
Ctrl-C.`,
		Example: st.Program + " dashboard\n" + st.Program + " dashboard --print",
		Args:    cmdutil.RangeArgs(0, 0, ""),
	}
	cmd.Flags().BoolVar(&print, "print", false, "print the link instead of opening a browser")
	cmd.Flags().BoolVar(&stay, "proxy", false, "connect through this command even if the certificate is trusted")
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "listen on `ADDRESS` when the browser connects through this command")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		t, err := cmdutil.CurrentTarget()
		if err != nil {
			return err
		}
		c, err := cmdutil.Dial(t)
		if err != nil {
			return err
		}
		defer c.Close()
		l, err := c.LoginLink(cmd.Context())
		if err != nil {
			return fmt.Errorf("get a link to the dashboard: %w", err)
		}
		show := func(base string) {
			link := base + "/#login=" + l.Code
			if print || !openBrowser(link) {
				fmt.Fprintln(st.Out, link)
			} else {
				fmt.Fprintf(st.Out, "Opened %s in the browser.\n", base)
			}
		}
		if !stay && systemTrusts(cmd.Context(), t.URL) {
			show(t.URL)
			return nil
		}
		return serveDashboard(cmd.Context(), st, listen, t.URL, c, show)
	}
	return cmd
}

// systemTrusts reports whether browsers on this system accept the certificate of
// the server at address.
func systemTrusts(ctx context.Context, address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	host := u.Host
	if u.Port() == "" {
		host = net.JoinHostPort(u.Hostname(), "443")
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{}).DialContext(ctx, "tcp", host)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// serveDashboard proxies a local browser to the brain until ctx ends.
func serveDashboard(ctx context.Context, st *cmdutil.Streams, listen, address string, c *client.Client, ready func(base string)) error {
	ln, err := net.Listen("tcp", listen)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitCommand, fmt.Errorf("listen on %s: %w", listen, err))
	}
	if ip := ln.Addr().(*net.TCPAddr).IP; !ip.IsLoopback() {
		ln.Close()
		return cmdutil.Fail(cmdutil.ExitSyntax,
			fmt.Errorf("--listen %s can be reached from other machines without encryption: use 127.0.0.1", listen))
	}
	handler, err := loopbackProxy(address, ln.Addr().String(), c.Transport())
	if err != nil {
		ln.Close()
		return err
	}
	srv := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second, ErrorLog: log.New(io.Discard, "", 0)}
	defer context.AfterFunc(ctx, func() { srv.Close() })()
	ready("http://" + ln.Addr().String())
	st.Info("The browser connects through this command. Press Ctrl-C to stop.")
	if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the dashboard: %w", err)
	}
	return nil
}

// The session cookie is only valid with TLS. The connection between browser and
// proxy never leaves this machine and has no TLS, so the cookie is renamed there.
const (
	brainCookie = "__Host-lattice="
	localCookie = "lattice-local="
)

// loopbackProxy proxies requests for the host own to the brain at address.
func loopbackProxy(address, own string, transport http.RoundTripper) (http.Handler, error) {
	target, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	proxy := &httputil.ReverseProxy{
		Transport:     transport,
		FlushInterval: -1,
		ErrorLog:      log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = own // the brain compares it with the Origin
			r.Out.Header.Del("Authorization")
			if cookies := r.In.Header.Get("Cookie"); cookies != "" {
				r.Out.Header.Set("Cookie", strings.ReplaceAll(cookies, localCookie, brainCookie))
			}
		},
		ModifyResponse: func(resp *http.Response) error {
			cookies := resp.Header["Set-Cookie"]
			for i, c := range cookies {
				c = strings.Replace(c, brainCookie, localCookie, 1)
				cookies[i] = strings.Replace(c, "; Secure", "", 1)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, "the brain doesn't respond: "+err.Error(), http.StatusBadGateway)
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != own { // DNS rebinding: a foreign name that resolves to this machine
			http.Error(w, "this is "+own, http.StatusMisdirectedRequest)
			return
		}
		proxy.ServeHTTP(w, r)
	}), nil
}

// openBrowser opens link and reports whether that worked.
func openBrowser(link string) bool {
	name, args := "xdg-open", []string{link}
	switch runtime.GOOS {
	case "darwin":
		name = "open"
	case "windows":
		name, args = "rundll32", []string{"url.dll,FileProtocolHandler", link}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return false
	}
	return exec.Command(path, args...).Run() == nil
}
