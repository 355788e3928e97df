package databases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/database"
	"lattice/leader/rollout"
	"lattice/operations"
)

// A server takes its password from its app's variables at each start, whatever its data says. So a password changes with an update of
// the app, and outlasts a restore.

// A rotation is the change of a database's password. It only goes forward.
type rotation struct {
	Name     string `json:"name"` // of the service
	Password string `json:"password" secret:"value"`
}

var rotationRecovery = operations.Recovery[rotation]{Kinds: []app.OperationKind{app.OperationRotation}}

// ChangePassword implements server.Databases.
func (m *Manager) ChangePassword(ctx context.Context, name string, step func(string)) error {
	return m.changeVersion(ctx, name, func(s service) error {
		if err := s.checkReady("a new password"); err != nil {
			return err
		}
		variables, err := s.template.Generate(nil)
		if err != nil {
			return err
		}

		r := rotation{Name: name, Password: variables[database.PasswordVariable]}
		if _, err := m.setCredentials(ctx, s, r.Password, true); err != nil { // the user may lack the rights for a bound app
			return err
		}
		rotationRecovery.Checkpoint(ctx, r)
		return m.rotate(operations.ForUndo(ctx), r, step)
	})
}

// finishRotation is the settler of rotationRecovery.
func (m *Manager) finishRotation(ctx context.Context, _ app.Operation, r rotation) error {
	unlock, err := m.lock(ctx, r.Name)
	if err != nil {
		return operations.Unsettled(err)
	}
	defer unlock()

	ctx = app.WithPrincipal(operations.ForUndo(ctx), app.System()) // the user's rights were checked before the checkpoint
	return m.rotate(ctx, r, operations.FromContext(ctx).SetStep)
}

// rotate gives a locked service a password, and then its clients. It can be repeated.
func (m *Manager) rotate(ctx context.Context, r rotation, step func(string)) error {
	s, err := m.load(r.Name)
	if err != nil {
		return err
	}

	step("Restarting " + r.Name + " with the new password")
	err = m.runWithPassword(ctx, s, r.Password)
	if database.HasFailed(err) { // as with a command of the user's that has its own password
		return errors.Join(app.Conflict("%s keeps its password, because it doesn't take a new one from its variables: %v", r.Name, err),
			operations.Unsettled(m.runWithPassword(ctx, s, s.Variables[database.PasswordVariable])))
	}
	if err != nil {
		return operations.Unsettled(fmt.Errorf("%s doesn't accept the new password yet: %w", r.Name, err))
	}
	clients, err := m.passOn(ctx, s, r.Password)
	if err != nil {
		return operations.Unsettled(fmt.Errorf("%s has a new password, but its apps don't yet: %w", r.Name, err))
	}
	if len(clients) == 0 {
		return nil
	}

	step("Restarting " + strings.Join(clients, ", "))
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	if err := rollout.Await(ctx, m.cfg.Scheduler, hasRolledOut, clients...); err != nil {
		return app.Conflict("%s has a new password, but %v: deploy that app again", r.Name, err)
	}
	return nil
}

// passOn gives the apps of a service a password, and returns those that restart for it. A job that has ended doesn't run again.
func (m *Manager) passOn(ctx context.Context, s service, password string) (restarting []string, err error) {
	clients, err := m.setCredentials(ctx, s, password, true)
	if err != nil {
		return nil, err
	}

	for _, name := range clients {
		now, _ := m.cfg.Scheduler.Status(name) // it may have just been removed
		hasEnded := len(now.Instances) > 0 && !slices.ContainsFunc(now.Instances, func(in app.Instance) bool { return in.State != app.Completed })
		switch {
		case now.App.Stopped:
		case hasEnded && now.App.Compose:
			_, err = m.cfg.Scheduler.Order(ctx, name, app.Order{Action: app.OrderStop})
		default:
			restarting = append(restarting, name)
		}
		if err != nil {
			return nil, err
		}
	}

	_, err = m.setCredentials(ctx, s, password, false)
	return restarting, err
}

func hasRolledOut(name string, now app.Status) (isDone bool, err error) {
	r := now.App.Rollout
	if r != nil && r.State == app.RolloutFailed {
		return true, fmt.Errorf("%s didn't start with it (%s)", name, r.Reason)
	}
	return r == nil || r.State != app.RolloutRunning, nil
}

// runWithPassword returns when the server of a locked service accepts a password, and its record has that.
func (m *Manager) runWithPassword(ctx context.Context, s service, password string) error {
	name := s.status.App.Name
	variables := s.withPassword(password)
	fresh, err := s.template.App(ctx, name, s.Versions[0].DatabaseVersion, variables)
	if err != nil {
		return err
	}

	db, err := m.start(ctx, name, func(a app.App) app.App {
		a = withStartupOf(s.template, a, fresh)
		a.Env = maps.Collect(maps.All(a.Env))
		for _, key := range keysWith(fresh.Env, password) {
			a.Env[key] = password
		}
		return a
	})
	if err != nil {
		return err
	}
	if err := db.EnsureLogin(ctx, s.template.User, password); err != nil {
		return err
	}

	s.Variables = variables
	if err := m.save(name, s.record); err != nil {
		return err
	}
	return m.cfg.Scheduler.ForgetRevisions(name) // they have the former password
}

// withStartupOf returns a with the parts of another app that give a server its password and its certificate. An app that lacks
// them gets them here, because it's restarted anyway. A command that its user has set stays.
func withStartupOf(t *database.Template, a, other app.App) app.App {
	if _, isSet := a.Env[t.CertificateVariable]; !isSet && t.CertificateVariable != "" {
		a.Env = maps.Collect(maps.All(a.Env))
		a.Env[t.CertificateVariable] = other.Env[t.CertificateVariable]
	}
	if len(a.Command) == 0 {
		a.Command = other.Command
	}
	a.Readiness = other.Readiness
	return a
}

func (r record) withPassword(password string) map[string]string {
	variables := maps.Collect(maps.All(r.Variables))
	variables[database.PasswordVariable] = password
	return variables
}

func keysWith(env map[string]string, value string) (keys []string) {
	for key, v := range env {
		if v == value && value != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// credentials returns the stored service.
func (m *Manager) credentials(name string) (spec app.ServiceSpec, err error) {
	content, err := m.cfg.Secrets.ServiceContent(name)
	if err != nil {
		return spec, err
	}
	if json.Unmarshal(content, &spec) != nil { // its error could quote the content
		return spec, app.Conflict("the credentials of %s can't be read: set them again", name)
	}
	return spec, nil
}

// setCredentials puts a password into the credentials of a service, and returns the apps that get new containers for that.
func (m *Manager) setCredentials(ctx context.Context, s service, password string, dryRun bool) (clients []string, err error) {
	name := s.status.App.Name
	spec, err := m.credentials(name)
	if err != nil {
		return nil, err
	}
	fresh, err := s.template.Service(name, s.withPassword(password))
	if err != nil {
		return nil, err
	}

	spec.Credentials = maps.Collect(maps.All(spec.Credentials))
	maps.Copy(spec.Credentials, fresh.Credentials)
	content, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	change, err := m.cfg.Secrets.SetSecret(ctx, app.ServiceSecret(name), content, dryRun)
	return change.Apps, err
}

// CheckLogin returns an error unless a managed database that is ready accepts the login in its URL. A server without the template's
// command keeps the password of restored data, so CheckLogin first gives it the right one.
func (m *Manager) CheckLogin(ctx context.Context, name string) error {
	unlock, err := m.lock(ctx, name)
	if err != nil {
		return err
	}
	defer unlock()

	s, err := m.load(name)
	if err != nil {
		return err
	}
	return m.checkLogin(ctx, s)
}

// checkLogin is CheckLogin for a locked service.
func (m *Manager) checkLogin(ctx context.Context, s service) error {
	name := s.status.App.Name
	user, password, err := m.loginOf(name)
	if err != nil {
		return err
	}
	ready, err := m.cfg.Sessions.FindInstance(name, app.NoIndex)
	if err != nil {
		return err
	}

	refusal := m.serverIn(s.status.App, s.template, ready).EnsureLogin(ctx, user, password)
	if !database.HasFailed(refusal) || user != s.template.User {
		return refusal
	}
	return m.runWithPassword(ctx, s, password) // its administrator's password may differ, too
}

// loginOf returns the user and the password in the URL of a service.
func (m *Manager) loginOf(name string) (user, password string, err error) {
	spec, err := m.credentials(name)
	if err != nil {
		return "", "", err
	}

	var text string
	_ = json.Unmarshal(spec.Credentials["uri"], &text) // otherwise it has no user
	u, err := url.Parse(text)
	if err != nil || u.User == nil {
		return "", "", app.Conflict("the credentials of %s have no URL with a login", name)
	}
	password, _ = u.User.Password()
	return u.User.Username(), password, nil
}
