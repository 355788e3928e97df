package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"lattice/api"
	"lattice/api/client"
	"lattice/cli/cmdutil"
	"lattice/internal/proxybody"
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
Ctrl-C. With ACME or your own certificate, the dashboard has an address that browsers
trust: see 'cluster set --help'.`,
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
			if print || !cmdutil.OpenBrowser(link) {
				fmt.Fprintln(st.Out, link)
			} else {
				fmt.Fprintf(st.Out, "Opened %s in the browser.\n", base)
			}
		}

		info, _ := c.Info(cmd.Context()) // without it, the browser connects through this command
		for _, base := range []string{info.DashboardURL, t.URL} {
			if !stay && base != "" && systemTrusts(cmd.Context(), base) {
				show(base)
				return nil
			}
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

	ctx, cancel := context.WithTimeout(ctx, 12*time.Second) // the first visit may have to wait for ACME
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

// sessionAliases keeps the tokens of sessions in the proxy, and gives the browser aliases that only this process knows.
// Once the proxy has ended, an app can take its port, and with it the browser's storage and the requests of open tabs.
type sessionAliases struct {
	tokens sync.Map // by alias
}

// hide replaces the token in the response to a login with a new alias. It leaves other responses alone.
func (a *sessionAliases) hide(resp *http.Response) error {
	isLogin := resp.Request.Method == http.MethodPost && resp.Request.URL.Path == api.LogIn.Pattern
	if !isLogin || resp.StatusCode != http.StatusOK {
		return nil
	}
	defer resp.Body.Close()

	var session map[string]any // not api.LoginSession, because a newer brain may have more fields
	if err := json.NewDecoder(resp.Body).Decode(&session); err != nil {
		return err
	}
	token, ok := session["token"].(string)
	if !ok {
		return errors.New("its response to the login has no token")
	}

	alias := rand.Text()
	a.tokens.Store(alias, token)
	session["token"] = alias

	body, err := json.Marshal(session)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.Header.Del("Content-Length")
	return err
}

// authorize gives a request the token that its alias stands for, and removes all other credentials.
func (a *sessionAliases) authorize(h http.Header) {
	alias := strings.TrimPrefix(h.Get("Authorization"), "Bearer ")
	if protocol, offered, ok := strings.Cut(h.Get("Sec-WebSocket-Protocol"), ","); ok {
		alias = strings.TrimSpace(offered)
		h.Set("Sec-WebSocket-Protocol", protocol)
	}

	h.Del("Cookie")
	h.Del("Authorization")
	if token, ok := a.tokens.Load(alias); ok {
		h.Set("Authorization", "Bearer "+token.(string))
	}
}

// loopbackProxy proxies requests for the host own to the brain at address.
func loopbackProxy(address, own string, transport http.RoundTripper) (http.Handler, error) {
	target, err := url.Parse(address)
	if err != nil {
		return nil, err
	}

	var aliases sessionAliases
	proxy := &httputil.ReverseProxy{
		Transport:     transport,
		FlushInterval: -1,
		ErrorLog:      log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			proxybody.Limit(r.Out)
			r.Out.Host = own // the brain compares it with the Origin
			aliases.authorize(r.Out.Header)
			if r.In.Method == http.MethodPost {
				r.Out.Header.Del("Accept-Encoding") // so that hide can read the response
			}
		},
		ModifyResponse: aliases.hide,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			var body api.ErrorBody
			body.Error.Message = "can't use the brain: " + err.Error()
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadGateway)
			_ = json.NewEncoder(w).Encode(body) // fails only if the browser has disconnected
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
