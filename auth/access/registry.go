package access

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"

	"lattice/api/server"
	"lattice/app"
	"lattice/registry"
)

// RegistryCaller returns who has sent a request to the registry. Cells authenticate with their certificate, users and
// builds with their token as the password and any user name. task looks a build up by name.
func (d Directory) RegistryCaller(r *http.Request, task func(name string) (app.Task, error)) (registry.Caller, error) {
	if who, isInternal, err := server.InternalCallerOf(r); isInternal {
		return registry.Caller{Principal: who}, err
	}

	_, token, ok := r.BasicAuth()
	if !ok {
		token = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	}

	switch {
	case r.Header.Get(app.BuildHeader) != "": // first, because it comes with the certificate of the build's cell
		t, err := d.buildByToken(token, task)
		if err != nil {
			return registry.Caller{}, err
		}
		who := app.Principal{Name: t.Name, Role: app.RoleEditor, Projects: t.Build.Projects, Forks: d.Forks}
		if !t.Restricted {
			who.Role = app.RoleAdmin
		}
		if t.Build.CommonImages {
			who.Deploy = &app.DeployRights{CommonImages: true}
		}
		return registry.Caller{Principal: who, Build: t.Build}, nil
	case r.TLS != nil && len(r.TLS.VerifiedChains) > 0:
		id, in, err := d.secrets.Cell(r.TLS.VerifiedChains[0][0])
		cell := registry.Caller{Principal: app.Principal{Name: id, Role: app.RoleCell}, Cell: id}
		if err != nil {
			return cell, err
		}
		return cell, context.Cause(in)
	case token == "":
		return registry.Caller{}, app.Unauthorized("log in with any user name and your token as the password")
	}

	role, err := d.Role(token)
	who := app.Principal{ID: app.AdminName, Name: app.AdminName, Role: role}
	if err != nil {
		who, err = d.UserByToken(token)
	}
	if err == nil && who.Role == app.RoleJoin {
		err = app.Unauthorized("this token has no access to the registry")
	}
	return registry.Caller{Principal: who}, err
}

// BuildToken returns a registry token for the current attempt of a build. The token is valid until the build ends.
func (d Directory) BuildToken(t app.Task) string {
	attempt := ""
	if last := t.CurrentAttempt(); last != nil {
		attempt = last.ID
	}
	mac := hmac.New(sha256.New, []byte("lattice build "+string(d.secrets.Admin())))
	fmt.Fprintf(mac, "%s %s", t.Name, attempt)
	return t.Name + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// buildByToken returns the running build that a token belongs to.
func (d Directory) buildByToken(token string, task func(name string) (app.Task, error)) (app.Task, error) {
	name := token[:max(0, strings.LastIndexByte(token, '.'))]
	t, err := task(name)
	if err != nil || t.Build == nil || t.State == app.Completed || !hmac.Equal([]byte(token), []byte(d.BuildToken(t))) {
		return t, app.Unauthorized("this is not the token of a running build")
	}
	if t.Owner.ID == "" { // no user is known to have started it
		return t, nil
	}

	who := d.Resolve(t.Owner)
	if !who.CanEdit() || who.CheckSession(t) != nil {
		return t, app.Unauthorized("%s started this build, but no longer has the rights for it", t.Owner.Name)
	}
	return t, nil
}
