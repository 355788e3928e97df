package releases

import (
	"encoding/base64"
	"fmt"

	"lattice/api"
	"lattice/app"
)

// Domain is the domain of the apps.
const Domain = "lattice.localhost"

// CheckApps waits for the apps without volumes, and checks their routes, and what their containers get.
func (c Cluster) CheckApps() {
	c.T.Helper()
	c.run(check{First, (*checker).routes}, check{First, (*checker).variables}, check{V01, (*checker).secretFiles})
}

// CheckDisk checks what only a data directory has, and no backup of the brain: the files of volumes, and logs.
func (c Cluster) CheckDisk() {
	c.T.Helper()
	c.run(check{First, (*checker).volumes}, check{First, (*checker).logs}, check{V03, (*checker).forkedVolume})
}

// CheckVolumeBackup restores the oldest backup of the volume of notes to a cell, and checks its file.
func (c Cluster) CheckVolumeBackup(cell string) {
	c.T.Helper()
	c.run(check{V01, func(c *checker) { c.restoreNotes(cell) }})
}

func (c *checker) awaitFile(name, path, want string) {
	c.T.Helper()
	c.await(name+":"+path, want, func() string { return c.Read(name, path) })
}

func (c *checker) awaitStatus(host, want string, header ...string) {
	c.T.Helper()
	c.await("the status of "+host, want, func() string { return fmt.Sprint(c.Get(host, header...)) })
}

func (c *checker) routes() {
	c.awaitStatus("web."+Domain, "200")
	c.awaitStatus("www.example.com", "200")

	login := func(password string) string {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte("ann:"+password))
	}
	locked := "locked." + Domain
	c.awaitStatus(locked, "200", "Authorization", login(RoutePassword))
	c.expect("the route without its password", "401 401", c.Get(locked), c.Get(locked, "Authorization", login("wrong")))
	c.expect("the instances of the stopped app", "0", len(c.got(c.admin.App(c.ctx, "idle")).Instances))
}

func (c *checker) variables() {
	c.awaitFile("web", Environment, "COLOUR=green")
	c.awaitFile(c.Release.Service("front"), Environment, "COLOUR=blue")
}

func (c *checker) secretFiles() {
	c.awaitFile("vault", "/run/secrets/api-key", "swordfish")
	c.awaitFile("vault", Environment, "mail-password")
}

func (c *checker) volumes() {
	c.awaitFile("notes", "/data/note", "after the backup")
	c.awaitFile(c.Release.Service("stock"), "/data/items", "three hats")
}

func (c *checker) forkedVolume() { c.awaitFile("stock.staging", "/data/items", "three hats") }

func (c *checker) logs() {
	for name, want := range map[string]string{"web": "\nprinted-before-the-upgrade\n", "greet": "\nhello from the task\n"} {
		c.await("the log of "+name, want, func() string {
			text := "\n"
			err := c.admin.Logs(c.ctx, name, api.LogOptions{Lines: -1}, func(line app.LogLine) error {
				text += line.Text + "\n"
				return nil
			})
			return fmt.Sprint(text, err)
		})
	}
}

func (c *checker) restoreNotes(cell string) {
	var oldest app.VolumeBackup
	for _, b := range c.got(c.admin.VolumeBackups(c.ctx)) {
		isOlder := oldest.Name == "" || b.At.Before(oldest.At)
		if b.Volume.App == "notes" && isOlder {
			oldest = b
		}
	}
	if oldest.Name == "" {
		c.T.Fatal("the volume of notes has no backup")
	}

	_, err := c.admin.RestoreVolume(c.ctx, oldest.Name, api.VolumeRestoreRequest{Cell: cell}, func(app.VolumeProgress) {})
	if err != nil {
		c.T.Fatalf("restore %s: %v", oldest.Name, err)
	}
	c.awaitFile("notes", "/data/note", "in the backup")
}
