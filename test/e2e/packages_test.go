package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"

	"lattice/test/tier"
)

// TestDebianPackage needs `make build/lattice_amd64.deb`.
func TestDebianPackage(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	m := newLab(t, "m1").host("m1").boot()
	m.run("cp", "../../build/lattice_amd64.deb", filepath.Join(m.root, "root/lattice.deb"))
	m.run("cp", "-a", filepath.Join(machineTree, "var/lib/dpkg"), filepath.Join(m.base, "mem/lib")) // the machine has its own /var/lib

	expectText(t, m.sh("dpkg -i /root/lattice.deb; ltc --version"), "'sudo lattice install up' starts it")
	expectText(t, m.sh("dpkg -L lattice"), "/usr/share/man/man1/ltc.1.gz", "/usr/share/bash-completion/completions/ltc")
	const container = "ltc status hello -o json | grep '\"guid\"'"
	before := m.sh("lattice install up --no-packages >/dev/null 2>&1; ltc create -q hello lattice/hello >/dev/null; " + container)

	m.sh("cd /usr/local/bin; cp lattice older; echo >>older; mv older lattice")
	expectText(t, m.sh("dpkg -i /root/lattice.deb; cmp /usr/bin/lattice /usr/local/bin/lattice"), "restarting lattice")
	expectText(t, m.sh("dpkg --purge lattice"), "left as they are")
	if after := m.sh(container); after != before {
		t.Errorf("the container was %s, and is %s after an upgrade and the package's removal", before, after)
	}
	m.sh("lattice uninstall --delete-data")
}

func TestDockerVolumeIsImported(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	m := newLab(t, "m1").host("m1").bootTree(firewallsTree)
	t.Cleanup(func() { m.try("ip", "link", "delete", "docker0") }) // the lab's network outlives the machine
	saveImage(t, filepath.Join(m.root, "root/box.tar"), "box:1", boxImage(t))
	m.mkdir(filepath.Join(m.root, "root/shop"))
	m.write("/root/shop/compose.yaml", `services:
  db: {image: "cluster/box:1", user: "999", command: [/bin/busybox, sleep, "1000"], volumes: ["db_data:/data"]}
volumes: {db_data: {}}
`)

	const describe = `cd /data; /bin/busybox stat -c "%n %u:%g %a %Y" . base base/rows; /bin/busybox cat link`
	m.sh(`cd /root; systemctl start docker; ./lattice install up; ltc image push box.tar
		docker volume create --label com.docker.compose.project=shop --label com.docker.compose.volume=db_data shop_db_data
		cd /var/lib/docker/volumes/shop_db_data/_data; mkdir base; echo 42 >base/rows; ln -s base/rows link
		chown -R 999:998 .; chmod 700 . base; chmod 600 base/rows; touch -d @1000000000 . base base/rows`)
	m.sh("cd /root/shop; ltc volume import shop_db_data; ltc compose up -d")
	expectText(t, m.sh(`ltc exec db.shop -- /bin/busybox sh -c '`+describe+`'`),
		". 999:998 700", "base 999:998 700 1000000000", "base/rows 999:998 600 1000000000", "42")

	if left := m.sh("docker ps -aq; docker images -aq"); left != "" {
		t.Errorf("Docker still has %s", left)
	}
	m.sh("lattice uninstall --delete-data")
}

func TestMakeUpSaysWhatToDoInstead(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const onlyOnPath = `for p in make sh cat id uname; do ln -s "$(command -v $p)" "$0"; done; `
	for want, script := range map[string]string{
		"this is macOS": onlyOnPath + `rm "$0/uname"; printf '#!/bin/sh\necho Darwin' >"$0/uname"; chmod +x "$0/uname"; PATH=$0 make up`,
		"with apt":      onlyOnPath + `PATH=$0 make up`,
		"sudo make up":  "setpriv --reuid 65534 sh <tool/can-run",
	} {
		cmd := exec.Command("sh", "-c", script, t.TempDir())
		cmd.Dir = "../.."
		cmd.Env = []string{"PATH=/usr/bin:/bin"}
		out, err := cmd.CombinedOutput()
		if err == nil {
			t.Errorf("%s: make up has succeeded", want)
		}
		expectText(t, string(out), want, "vagrant up")
	}
}
