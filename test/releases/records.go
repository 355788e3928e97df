package releases

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/registry/archive"
)

// CheckRecords checks all that is in a backup of the brain, through the API. It needs no container.
func (c Cluster) CheckRecords() {
	c.T.Helper()
	c.run(
		check{First, (*checker).apps},
		check{First, (*checker).composeProject},
		check{First, (*checker).tasks},
		check{First, (*checker).users},
		check{First, (*checker).keys},
		check{First, (*checker).images},
		check{First, (*checker).events},
		check{V01, (*checker).editor},
		check{V01, (*checker).secrets},
		check{V01, (*checker).policies},
		check{V02, (*checker).quotaAndAlerts},
		check{V03, (*checker).namedToken},
		check{V03, (*checker).releasesAndForks},
	)
}

func (c *checker) app(name string) app.App {
	c.T.Helper()
	return c.got(c.admin.App(c.ctx, name)).App
}

func (c *checker) colours(name string) (all []string) {
	c.T.Helper()
	return each(c.got(c.admin.Revisions(c.ctx, name)), func(r app.Revision) string {
		return fmt.Sprint(r.App.Revision, ":", r.App.Env["COLOUR"])
	})
}

func (c *checker) apps() {
	web := c.app("web")
	hosts := each(web.Routes, func(r app.Route) string { return r.Host })
	c.expect("web", "cluster/box 2 green [web www.example.com]", web.Image, web.Instances, web.Env["COLOUR"], hosts)
	c.expect("web's revisions", "[1:red 2:green]", c.colours("web"))

	idle := c.app("idle")
	c.expect("the stopped app", "true 1 grey", idle.Stopped, idle.Instances, idle.Env["COLOUR"])

	volumes := each(c.got(c.admin.Volumes(c.ctx)), func(v app.VolumeStatus) string { return v.VolumeKey.String() })
	c.expect("notes has its volume among "+fmt.Sprint(volumes), "true", slices.Contains(volumes, "notes/data/0"))
}

func (c *checker) composeProject() {
	front, stock := c.app(c.Release.Service("front")), c.app(c.Release.Service("stock"))
	c.expect("the service front", "shop blue", front.ApplySet, front.Env["COLOUR"])
	c.expect("its revisions", "[1:yellow 2:blue]", c.colours(front.Name))
	if c.Release >= V01 {
		c.expect("its published port", "[8081:8080]",
			each(front.PortRoutes, func(r app.PortRoute) string { return fmt.Sprint(r.ExternalPort, ":", cmp.Or(r.Port, 8080)) }))
	}
	c.expect("the service stock", "shop [items:/data]", stock.ApplySet,
		each(stock.Volumes, func(v app.Volume) string { return v.Source + ":" + v.Path }))
}

func (c *checker) tasks() {
	task := c.got(c.admin.Task(c.ctx, "greet"))
	c.expect("the task", "true false true", task.State == app.Completed, task.Failed, task.ExitCode != nil && *task.ExitCode == 0)

	s := c.got(c.admin.Schedule(c.ctx, "yearly"))
	c.expect("the schedule", "30 3 1 1 * Europe/Berlin cluster/box [COLOUR]", s.Cron, s.TimeZone, s.Task.App.Image,
		slices.Sorted(maps.Keys(s.Task.App.Env)))
}

func (c *checker) users() {
	for name, role := range map[string]string{"ann": "viewer", "bob": "admin"} {
		session := c.got(c.as(name + "-token").Session(c.ctx))
		c.expect(name+"'s token", name+" "+role, session.Name, session.Role)

		login := c.got(c.Connect("", c.ca).LogInWithPassword(c.ctx, api.PasswordLogin{Name: name, Password: name + "-has-a-password"}))
		session = c.got(c.Connect(login.Token, c.ca).Session(c.ctx))
		c.expect(name+"'s password", name+" "+role, session.Name, session.Role)
	}

	_, err := c.as("ann-token").DryRunScale(c.ctx, "web", 3)
	c.expect(fmt.Sprintf("a viewer's change (%v) is forbidden", err), "true", errors.Is(err, app.ErrForbidden))
}

func (c *checker) keys() {
	public := strings.Fields(c.file("ssh-key.pub"))[1]
	fingerprint := sha256.Sum256(c.got(base64.StdEncoding.DecodeString(public)))
	keys := each(c.got(c.admin.SSHKeys(c.ctx)), func(k api.SSHKey) string { return k.Name + " " + k.Fingerprint })
	c.expect("the SSH keys", "[laptop SHA256:"+base64.RawStdEncoding.EncodeToString(fingerprint[:])+"]", keys)

	token := find(c.got(c.admin.JoinTokens(c.ctx)), func(t api.JoinTokenStatus) bool { return t.Uses == 3 })
	c.expect("the join token", "valid", token.State)
}

func (c *checker) images() {
	images := c.got(c.admin.Images(c.ctx))
	for name, tags := range map[string]string{"cluster/box": "[latest]", "cluster/unused": "[v1]"} {
		image := find(images, func(i app.StoredImage) bool { return i.Name == name && len(i.Tags) > 0 })
		c.expect("the image "+name, tags+" "+c.app("web").Digest, image.Tags, image.Digest)
	}

	registry := find(c.got(c.admin.Registries(c.ctx)), func(r app.Registry) bool { return r.Host == Services+":5000" })
	c.expect("the registry's login", "puller true", registry.Username, registry.PlainHTTP)
}

func (c *checker) events() {
	var kinds []string
	err := c.admin.Events(c.ctx, app.EventQuery{App: "idle", Limit: -1}, false, func(e app.Event) error {
		kinds = append(kinds, e.Kind)
		return nil
	})
	c.expect("the events "+fmt.Sprint(kinds), "<nil> true true", err, slices.Contains(kinds, "app.created"),
		slices.Contains(kinds, "app.stopped"))
}

func (c *checker) editor() {
	eve := c.as("eve-token")
	session := c.got(eve.Session(c.ctx))
	c.expect("eve's token", "eve editor [shop]", session.Name, session.Role, session.Projects)

	_, err := eve.App(c.ctx, "web")
	c.expect("eve is kept out of other projects", "true", err != nil)
}

func (c *checker) secrets() {
	secret := find(c.got(c.admin.Secrets(c.ctx)), func(s app.Secret) bool { return s.Name == "api-key" })
	c.expect("the users of the secret", "[vault]", secret.UsedBy)
	c.expect("the users of the service", "[vault]", c.got(c.admin.Service(c.ctx, "mail")).UsedBy)

	file := find(c.app("vault").ConfigFiles, func(f app.ConfigFile) bool { return f.Path == "/etc/settings.conf" })
	content, err := archive.OpenFiles(c.ctx, apply.Registry(c.admin), file.Digest)
	if err != nil {
		c.T.Errorf("the config file: %v", err)
		return
	}
	defer content.Close()
	c.expect("the config file has its content", "true", strings.Contains(string(c.got(io.ReadAll(content))), "size = 7"))
}

func (c *checker) shop() app.Project {
	return find(c.got(c.admin.Projects(c.ctx)), func(p app.Project) bool { return p.Name == "shop" })
}

func (c *checker) policies() {
	shop := c.shop()
	c.expect("what the project may do", "[ports] [public:443]", shop.Allowed, value(shop.Egress).Allow)
	c.expect("the internal domains", "[example.org]", c.got(c.admin.Domains(c.ctx)))

	drain := find(c.got(c.admin.LogDrains(c.ctx)), func(d app.LogDrainStatus) bool { return d.Name == "central" })
	c.expect("the log drain", "[web] true", drain.Apps, strings.Contains(drain.URL, Services+":8000"))

	notes := find(c.got(c.admin.Volumes(c.ctx)), func(v app.VolumeStatus) bool { return v.App == "notes" })
	c.expect("the plan for backups", "30 3 1 1 * 4", value(notes.Backups).Cron, value(notes.Backups).Keep)
}

func (c *checker) quotaAndAlerts() {
	quota := c.shop().Quota
	c.expect("the quota", "20 5", value(quota.Instances), value(quota.Volumes))
	c.expect("backups have a passphrase", "true", c.got(c.admin.BackupStatus(c.ctx)).Passphrase)

	receivers := each(c.got(c.admin.AlertReceivers(c.ctx)), func(r app.AlertReceiver) string { return r.Name })
	c.expect("the receivers of alerts", "[team]", receivers)
	c.expect("the silences", "[idle: on purpose]",
		each(c.got(c.admin.Silences(c.ctx)), func(s app.Silence) string { return s.Match + ": " + s.Reason }))
}

func (c *checker) namedToken() {
	session := c.got(c.as("ci-token").Session(c.ctx))
	c.expect("the named token", "editor [shop] false", session.Role, session.Projects, session.ExpiresAt.IsZero())
}

func (c *checker) releasesAndForks() {
	c.expect("the project's variable", "hello", c.got(c.admin.VariableValues(c.ctx, "shop")).Values["GREETING"].Value)

	all := c.got(c.admin.Releases(c.ctx))
	for number := 1; number <= 2; number++ {
		release := find(all, func(r app.Release) bool { return r.Project == "shop" && r.Number == number })
		c.expect(fmt.Sprint("release ", number), "succeeded admin", release.State, release.User)
	}

	fork := c.got(c.admin.Fork(c.ctx, "staging"))
	c.expect("the fork", "shop ready true blue", fork.Parent, fork.State, fork.ExpiresAt.IsZero(), c.app("front.staging").Env["COLOUR"])

	cache := c.got(c.admin.Service(c.ctx, "cache"))
	c.expect("the database", "redis "+Services+":5000/redis:7", cache.Template, value(cache.Server).Image)
}
