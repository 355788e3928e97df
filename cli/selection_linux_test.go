package cli

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// TestTheChoiceOfFilesStays takes one project through all ways to deploy, of which each changes the choice or has to keep it.
func TestTheChoiceOfFilesStays(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	needs.Programs(t, "git", "ssh")
	c := clustertest.NewWithCell(t)
	if err := c.PushImage("cluster/shop/web", c.Ready.Token); err != nil {
		t.Fatal(err)
	}
	info, err := c.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	repo := gittest.New(t)
	repo.Commit("shared.env", "SHARED=yes")
	repo.Commit("ops/compose.yaml", `services:
  web: {image: cluster/shop/web, env_file: ../shared.env, environment: {MODE: base, WORD: '${WORD:-none}'}}
  jobs: {image: cluster/shop/web, profiles: [jobs]}`)
	repo.Commit("ops/compose.override.yaml", "services: {web: {environment: {MODE: debug}}}")
	repo.Commit("ops/my prod.yaml", "services: {web: {environment: {MODE: prod}}}")
	repo.Commit("ops/broken.yaml", "services: {web: {image: cluster/shop/none}}")

	u := newUser(t, c)
	home := t.TempDir()
	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	u.env = append(u.env, "GIT_SSH_COMMAND=ssh -F none -i "+home+"/key -o StrictHostKeyChecking=no -o UserKnownHostsFile="+home+"/hosts")
	u.run(fmt.Sprintf("cd %s; ssh-keygen -q -t ed25519 -N '' -C laptop -f key; ltc ssh-key add key.pub; echo '%s' >ca; echo %s >token",
		home, repo.CA, gittest.Token))
	in := "cd " + repo.Dir + "; "
	push := func(options string) string {
		repo.Git("commit", "--quiet", "--allow-empty", "--message", "Again")
		return fmt.Sprintf("%sgit push %s ssh://git@%s/shop main", in, options, net.JoinHostPort(host, fmt.Sprint(info.SSH.Port)))
	}
	expect := func(mode, apps string) {
		t.Helper()
		if env := c.Status("web.shop").App.Env; env["MODE"] != mode || env["SHARED"] != "yes" {
			t.Fatalf("got %v, want the mode %s", env, mode)
		}
		if got := strings.Join(strings.Fields(u.run("ltc -q list --project shop")), " "); got != apps {
			t.Fatalf("got the apps %q, want %q", got, apps)
		}
	}
	const production = "ops/compose.yaml, ops/my prod.yaml with the profile jobs"

	t.Log("an upload")
	u.says(in+"ltc deploy ops --name shop", "Using ops/compose.yaml, ops/compose.override.yaml.", "-f compose.yaml", "exit 0")
	expect("debug", "web.shop")
	u.says(in+"cd ops; ltc deploy --name shop -f compose.yaml -f 'my prod.yaml' --profile jobs", "Using "+production, "exit 0")
	u.says(in+"! ltc deploy ops --name shop --profile job", "the profiles are jobs", "exit 0")
	u.says(in+"! ltc deploy ops --name shop -f broken.yaml --profile=", "cluster/shop/none", "exit 0")
	u.says(in+"ltc deploy --project shop", "Using "+production, "exit 0")
	u.says("ltc env set --project shop WORD=new", "Using "+production, "exit 0")
	u.says("ltc releases --project shop", "["+production+"]")
	u.says("ltc release show --project shop --output json", `"my prod.yaml"`)
	expect("prod", "jobs.shop web.shop")

	t.Log("a preview and a fork")
	u.says(in+"ltc preview deploy shop pr --image web=cluster/shop/web --image jobs=cluster/shop/web", "Using "+production, "exit 0")
	u.run("ltc fork create shop staging")
	u.says(in+"ltc deploy ops --name shop --project staging --profile=", "Using ops/compose.yaml, ops/my prod.yaml.", "exit 0")

	t.Log("a push")
	u.says(push(""), "Using "+production, "exit 0")
	u.says(push("-o file=none.yaml"), `no file "ops/none.yaml"`, "rejected")
	u.says(push("-o path=../x"), "not inside the repository", "rejected")
	u.says(push("-o files=compose.yaml"), `unknown push option "files"`, "rejected")
	u.says(push("-o profile="), "Using ops/compose.yaml, ops/my prod.yaml.", "exit 0")
	expect("prod", "web.shop")
	u.says(push("-o file=compose.yaml -o 'file=my prod.yaml' -o profile=jobs -o reset -o rehearse=false"), "Using "+production, "exit 0")

	t.Log("a followed branch")
	follow := fmt.Sprintf("ltc apply --git %s --project shop --ca %s/ca --token-file %[2]s/token --interval 1h ", repo.URL, home)
	u.says("! "+follow+"-f none.yaml", `no file "ops/none.yaml"`, "exit 0")
	u.says("ltc repositories", "No repositories")
	u.says(follow, "Using "+production, "exit 0")
	u.says("! "+follow+"-f broken.yaml -f compose.yaml -f broken.yaml", "the project stays with "+production, "exit 0")
	u.says("ltc repository show shop", "compose.yaml, my prod.yaml", "jobs")
	u.says(follow+"-f compose.yaml --profile=", "Using ops/compose.yaml.", "exit 0")
	expect("base", "web.shop")

	t.Log("the way back, by an upload, for the next commit")
	u.says(in+"ltc deploy ops --name shop --file=", "exit 0")
	repo.Commit("README", "")
	u.says("ltc repository sync shop", "Using ops/compose.yaml, ops/compose.override.yaml.", "exit 0")
	expect("debug", "web.shop")

	t.Log("a project whose source has another name")
	if err := c.PushImage("cluster/blog/web", c.Ready.Token); err != nil {
		t.Fatal(err)
	}
	repo.Commit("site/compose.yaml", `services:
  web: {image: cluster/blog/web, volumes: ["v:/v"]}
  jobs: {image: cluster/blog/web, profiles: [jobs]}
volumes: {v: {}, w: {}}`)
	repo.Commit("site/prod.yaml", `services: {web: {volumes: ["w:/v"]}}`)
	repo.Commit("site/Dockerfile", "FROM scratch")
	u.says(in+"ltc deploy site --project blog --name front --profile jobs", "exit 0")
	u.says(strings.Replace(push(""), "/shop main", "/blog main", 1), "end the remote's URL with /blog/front", "rejected")
	u.says(in+"ltc deploy site --project blog -f Dockerfile --profile=", "no Compose file describes jobs.blog, web.blog", "exit 1")
	u.says("ltc env set --project blog COMPOSE_PROFILES=jobs", "except while a choice with --profile stays", "exit 0")

	t.Log("advice that has to repeat the choice")
	const change = "ltc deploy site --project blog -f compose.yaml -f prod.yaml"
	_, advice, _ := strings.Cut(u.run(in+"! "+change+" 2>&1"), "cache, run '")
	advice, _, _ = strings.Cut(advice, "'")
	if !strings.Contains(advice, " --name front --file=compose.yaml --file=prod.yaml ") {
		t.Fatalf("got the advice %q", advice)
	}
	u.says(in+advice, "exit 0")
	u.says(in+change, "exit 0")
}

func TestProfilesAndEnvFilesAreExplained(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	if err := c.PushImage("cluster/shop/web", c.Ready.Token); err != nil {
		t.Fatal(err)
	}

	u := newUser(t, c)
	in := "cd " + t.TempDir() + "; mkdir -p shop; cd shop; "
	u.run(in + `echo .env >.gitignore; printf 'COMPOSE_PROFILES=a,b\nKEY=real\n' >.env; echo services: >compose.yaml
		for s in a b c; do echo "  $s: {image: cluster/shop/web, env_file: .env, profiles: [$s]}" >>compose.yaml; done`)
	u.says(in+"! ltc deploy", "choose from a, b, c with --profile NAME", "exit 0")

	out := u.run(in + "ltc env import --project shop --no-deploy .env >/dev/null 2>&1; ltc deploy 2>&1")
	if !strings.Contains(out, "with the profiles a, b") || strings.Contains(out, "env import") || strings.Count(out, ".env") > 1 {
		t.Errorf("after the import:\n%s", out)
	}
}
