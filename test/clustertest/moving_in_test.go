package clustertest_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/appform"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
)

// A declaringShop deploys files whose program "show" records its arguments and some variables.
type declaringShop struct {
	shop
	databases *databaseCluster

	mu   sync.Mutex
	seen []string
}

func newDeclaringShop(t *testing.T) *declaringShop {
	s := &declaringShop{shop: newShop(t)}
	s.databases = addDatabasePrograms(t, s.Cluster)
	s.source.Variables = s.VariableValues
	s.Program("show", func(p *clustertest.Process) int {
		s.mu.Lock()
		s.seen = append(s.seen, strings.Join(strings.Fields(fmt.Sprint(p.Args[1:], " ", p.Getenv("DATABASE_URL"), " ", p.Getenv("PART"))), " "))
		s.mu.Unlock()
		if p.Getenv("ONCE") != "" {
			return 0
		}
		return fakehost.Serve(p)
	})
	return s
}

// expect requires that the program has seen these texts since the last call. URL stands for the URL of db.shop.
func (s *declaringShop) expect(wait time.Duration, want ...string) {
	s.t.Helper()
	time.Sleep(wait)
	s.mu.Lock()
	defer s.mu.Unlock()

	got := strings.Join(s.seen, "; ")
	if db, err := s.Service(s.t.Context(), "db.shop"); err == nil {
		got = strings.ReplaceAll(got, strings.Trim(string(db.Credentials["uri"]), `"`), "URL")
	}
	if got != strings.Join(want, "; ") {
		s.t.Fatalf("got %q, want %q", got, want)
	}
	s.seen = nil
}

func TestFilesUseTheVariablesOfBindings(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		s := newDeclaringShop(t)
		ctx := t.Context()
		s.databases.create("db.shop")
		must(s.BindService(ctx, "web.shop", app.ServiceBinding{Service: "db"}))(t)

		const file = `services:
  job: {image: cluster/test, command: [show, job], environment: {ONCE: "1", DATABASE_URL: "${DATABASE_URL:-sqlite:///dev.db}"}}
  web:
    image: cluster/test
    command: [show, "${DATABASE_URL_USER}"]
    environment: {DATABASE_URL: "${DATABASE_URL}", PART: "${DATABASE_URL_PORT}/${DATABASE_URL_NAME}"}
    depends_on: {job: {condition: service_completed_successfully}}
`
		s.must(s.up(file))
		s.expect(10*time.Second, "[job] URL", "[app] URL 5432/app")
		if stored := s.Status("web.shop").App.Env["DATABASE_URL"]; strings.Contains(stored, "postgres") {
			t.Errorf("the app stores %q", stored)
		}

		s.databases.refuses("uses ${DATABASE_URL}")(s.UnbindService(ctx, "web.shop", "db"))
		err := s.up(file + `    healthcheck: {test: [CMD, psql, "${DATABASE_URL}"]}`)
		if err == nil {
			t.Error("a health check may use a value that it wouldn't get")
		}
	})
}

func TestFilesDeclareDatabases(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		s := newDeclaringShop(t)
		const db = "services:\n  db: {provider: {type: postgres, options: {image: " + oldImage + "}}}\n"
		const web = `  web: {image: cluster/test, command: [show], depends_on: [db], environment: {PART: "${DATABASE_URL_NAME:?}"}}`

		if s.up(db+web+"\n  bad: {image: cluster/test, command: [missing]}") == nil {
			t.Fatal("a service without a program has started")
		}
		s.databases.write("rows")
		time.Sleep(time.Minute)
		s.seen = nil
		_ = s.RemoveApp(t.Context(), "web.shop", false) // the failure may have removed it
		_ = s.RemoveApp(t.Context(), "bad.shop", false)

		s.must(s.up(db + web))
		s.expect(10*time.Second, "[] URL app")
		s.must(s.up(db + web))
		s.expect(10 * time.Second)

		s.must(s.up("services:\n  web: {image: cluster/test, command: [show]}"))
		s.expect(time.Minute, "[]")
		s.databases.expect("17, rows, data")

		s.databases.refuses("is already running")(nil, s.up("services: {web: {provider: {type: postgres}}, a: {image: cluster/test}}"))
		s.databases.refuses("choose one of")(nil, s.up("services: {x: {provider: {type: model}}, a: {image: cluster/test}}"))
	})
}

func TestFilesDeclareJobs(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		s := newDeclaringShop(t)
		ctx := t.Context()
		const web = "services: {web: {image: cluster/test}}\n"
		job := func(word, schedule string) string {
			return web + fmt.Sprintf(`jobs: {report: {image: cluster/test, command: [show, %s], environment: {ONCE: "1", PART: %[1]s}, `+
				`triggers: {schedule: [%q]}}}`, word, schedule)
		}

		s.must(s.up(job("soon", "@every 10s")))
		s.expect(15*time.Second, "[soon] soon")
		s.must(s.RemoveApp(ctx, "report.shop", false))
		time.Sleep(time.Minute)

		s.must(s.up(job("one", "@every 5m")))
		s.must(s.StopProject(ctx, "shop"))
		s.must(s.StartProject(ctx, "shop"))
		s.expect(6*time.Minute, "[one] one")

		s.must(s.up(job("two", "@every 5m")))
		s.databases.refuses("the job report.shop")(nil, s.up(job("bad", "61 * * * *")))
		must(s.CreateFork(ctx, "shop", app.ForkRequest{Name: "copy"}))(t)
		s.expect(5*time.Minute, "[two] two")

		back := must(s.RollBackProject(ctx, app.ProjectRollback{Project: "shop"}))(t)
		expectDeploy(t, s.Client, back, app.ReleaseSucceeded, "")
		s.expect(5*time.Minute, "[one] one")
		if all := must(s.Schedules(ctx))(t); len(all) != 1 || len(all[0].History) != 3 {
			t.Errorf("got the schedules %+v, want one with three runs", all)
		}

		s.must(s.RemoveApp(ctx, "report.shop", false))
		if all := must(s.Schedules(ctx))(t); len(all) > 0 {
			t.Errorf("the removed job has left %+v", all)
		}
	})
}

func TestNoVariableHidesABindingInSilence(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		s := newDeclaringShop(t)
		ctx := t.Context()
		s.databases.create("db.shop")
		must(s.BindService(ctx, "web.shop", app.ServiceBinding{Service: "db"}))(t)
		s.must(s.up("services: {web: {image: cluster/test, command: [show]}}"))

		set := map[string]string{"DATABASE_URL": "postgres://localhost"}
		request := app.DeployRequest{Project: "shop", Files: map[string]string{"compose.yaml": "services: {}"}, Variables: set}
		refused := s.databases.refuses("DATABASE_URL would replace the URL")
		refused(s.PlanDeploy(ctx, request))
		refused(s.StartDeploy(ctx, request))
		refused(s.PlanRepository(ctx, app.Repository{Project: "shop", URL: "https://example.com/shop.git", Variables: set}))

		draft := must(s.DraftAppUpdate(ctx, "web.shop", appform.UpdateForm{NewVariables: []string{"DATABASE_URL", "OTHER"}}))(t)
		if len(draft.Warnings) != 1 || !strings.Contains(draft.Warnings[0], "gets from db.shop") {
			t.Errorf("the app's own variable has the warnings %q", draft.Warnings)
		}

		must(s.ChangeVariables(ctx, "shop", app.VariablesChange{Set: set, Force: true, NoDeploy: true}))(t)
		if list := must(s.Variables(ctx))(t); len(list) != 1 || list[0].Hides != "db.shop" {
			t.Errorf("the list is %+v", list)
		}
	})
}
