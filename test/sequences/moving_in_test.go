package sequences

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
)

// These steps bring what an app has had at another platform: a Procfile, declared databases and jobs, a provider's dump, and domains.

const (
	wrongServices kind = "services don't match the source"
	wrongRedirect kind = "no redirect to the primary URL"
	badImport     kind = "import was wrong or silent"
)

// A form is a way to describe the shop. Each deploy can change it.
type form int

const (
	composeFile  form = iota
	declaredFile      // a Compose file with both databases and a job
	procfile
	forms // their number
)

// declarations takes the image of a database. The first line continues the service web, and db is older than the file.
const declarations = `    depends_on: {migrate: {condition: service_completed_successfully}, db: {condition: service_started}}
  db: {provider: {type: postgres}}
  notes: {provider: {type: postgres, options: {image: "%s"}}}
jobs:
  report:
    <<: *app
    command: [sh, -ec, 'psql "$$DATABASE_URL" -c "TABLE orders"']
    depends_on: [db]
    triggers: {schedule: [{cron: "30 3 1 1 *"}]}
`

// shopProcfile takes the migration's exit code.
const shopProcfile = `web: exec busybox httpd -f -p $PORT -h /www
release: psql "$DATABASE_URL" -qc "INSERT INTO migrations VALUES ($V)" && exit %d
`

// files returns the shop's directory in a form. A Procfile has a worker in every other version.
func (s *shop) files(f form, version, exitCode, status int) map[string]string {
	if f == procfile {
		processes := fmt.Sprintf(shopProcfile, exitCode)
		if hasWorker(f, version) {
			processes += "worker: sleep 99999\n"
		}
		return map[string]string{
			"Procfile":   processes,
			"Dockerfile": fmt.Sprintf("FROM cluster/%s/app:1\nCOPY page /www/cgi-bin/index.cgi\nSTOPSIGNAL SIGKILL\nENV V=%d\n", s.project, version),
			"page":       fmt.Sprintf("#!/bin/sh\nprintf 'Status: %d Page\\r\\n\\r\\n'\n", status),
		}
	}

	text := fmt.Sprintf(shopFile, s.project, version, exitCode, status)
	if f == declaredFile {
		const dependency = "    depends_on: {migrate: {condition: service_completed_successfully}}\n"
		text = strings.Replace(text, dependency, "", 1)
		text = strings.Replace(text, "configs:\n", fmt.Sprintf(declarations, s.server)+"configs:\n", 1)
	}
	return map[string]string{"compose.yaml": text}
}

func hasWorker(f form, version int) bool { return f == procfile && version%2 == 0 }

func (s *shop) writeFile(version, exitCode, status int) {
	for _, name := range []string{"compose.yaml", "Procfile", "Dockerfile", "page"} {
		must(s.t, os.RemoveAll(filepath.Join(s.repo.Dir, name)))
	}
	for name, text := range s.files(s.form, version, exitCode, status) {
		must(s.t, os.WriteFile(filepath.Join(s.repo.Dir, name), []byte(text), 0o755))
	}
}

// adapt returns the command that deploys the current form. A Procfile doesn't name its project, and 'compose up' doesn't read it.
func (s *shop) adapt(command string) string {
	if s.form != procfile {
		return strings.Replace(command, "compose up", "compose up --remove-orphans", 1)
	}
	if strings.Contains(command, "compose up") {
		command = "ltc deploy"
	}
	return fmt.Sprintf("%s --name %s --project %[2]s", command, s.project)
}

// deployAs deploys a new version in a form, whose migration has to run.
func (s *shop) deployAs(f form, command string) error {
	s.form = f
	if err := s.deploy(command); err != nil {
		return err
	}

	runs, err := s.query(s.project, fmt.Sprint("SELECT count(*) FROM migrations WHERE version = ", s.version))
	if err == nil && !slices.Equal(runs, []string{"1"}) {
		return violated(wrongServices, "the migration of version %d has run %v times", s.version, runs)
	}
	s.runs[s.version] = 1
	return err
}

// changeProcfile deploys a Procfile, and then one that adds or removes the worker.
func (s *shop) changeProcfile() error {
	for range 2 {
		if err := s.deployAs(procfile, "ltc deploy"); err != nil {
			return err
		}
		if err := s.checkServices(); err != nil {
			return err
		}
	}
	return nil
}

// declare deploys the declarations, writes to the database that only they have asked for, and runs the job.
func (s *shop) declare() error {
	if err := s.deployAs(declaredFile, "ltc compose up -d --force"); err != nil {
		return err
	}

	s.notes++
	return s.sh(`ltc database shell notes.%s -- -qc 'CREATE TABLE IF NOT EXISTS notes (); INSERT INTO notes DEFAULT VALUES' </dev/null
		ltc compose run --rm report </dev/null`, s.project)
}

// runJob runs the job ahead of its schedule, which must keep the time of its next run.
func (s *shop) runJob() error {
	if s.form != declaredFile {
		if err := s.declare(); err != nil {
			return err
		}
	}

	before, err := s.api.Schedule(s.ctx, "report."+s.project)
	must(s.t, err)
	if err := s.sh("ltc schedule run %s", before.Name); err != nil {
		return err
	}

	after, err := s.api.Schedule(s.ctx, before.Name)
	must(s.t, err)
	hasRun := after.Runs > before.Runs // it skips the numbers of tasks that an earlier schedule with its name has left
	if !hasRun || !after.NextAt.Equal(before.NextAt) {
		return violated(wrongServices, "after a run by hand, the count went from %d to %d, and the next run from %v to %v",
			before.Runs, after.Runs, before.NextAt, after.NextAt)
	}
	return nil
}

// undeclare takes the declarations out of the file, after a command that may remove all else.
func (s *shop) undeclare(first string) error {
	if s.form != declaredFile {
		if err := s.declare(); err != nil {
			return err
		}
	}
	if err := s.sh("%s", first); err != nil {
		return err
	}
	if strings.Contains(first, "down") { // domains go with their app
		s.primary = ""
	}
	return s.deployAs(composeFile, "ltc compose up -d --force")
}

// checkServices requires the apps and schedules of the deployed form, and every row of a database that was ever declared.
func (s *shop) checkServices() error {
	want := map[string]bool{
		"migrate":  s.form != procfile,
		"release":  s.form == procfile,
		"worker":   hasWorker(s.form, s.version),
		"report":   s.form == declaredFile,
		"schedule": s.form == declaredFile,
	}

	schedules, err := s.api.Schedules(s.ctx)
	must(s.t, err)
	for name, isWanted := range want {
		_, err := s.api.App(s.ctx, name+"."+s.project)
		exists := err == nil
		if name == "schedule" {
			exists = slices.ContainsFunc(schedules, func(each app.Schedule) bool { return each.Name == "report."+s.project })
		}
		if exists != isWanted {
			return violated(wrongServices, "%s exists: %t, want %t\n%s", name, exists, isWanted, s.describe())
		}
	}

	var errs []error
	if want["worker"] {
		const script = `ltc exec worker.%s -- sh -c 'psql "$DATABASE_URL" -Atc "SELECT $V, count(DISTINCT id) FROM orders"'`
		errs = append(errs, s.expectOutput(wrongServices, fmt.Sprintf(script, s.project), fmt.Sprint(s.version, "|", len(s.rows))))
	}
	if s.notes > 0 {
		const script = "ltc database shell notes.%s -- -Atc 'SELECT count(*) FROM notes'"
		errs = append(errs, s.expectOutput(recordsLost, fmt.Sprintf(script, s.project), fmt.Sprint(s.notes)))
	}
	if s.primary != "" {
		errs = append(errs, s.checkRedirect("www."+s.primary, s.primary))
	}
	return errors.Join(errs...)
}

// expectOutput waits until a script succeeds, but not for another output.
func (r *run) expectOutput(k kind, script, want string) error {
	var got string
	err := r.await(script+" succeeds", func() bool {
		out, err := r.machines[0].Shell("/", script).Output()
		got = strings.TrimSpace(string(out))
		return err == nil
	})
	if err == nil && got != want {
		return violated(k, "%s prints %q, want %q", script, got, want)
	}
	return err
}

// providersDump turns the shop's tables into a dump with the owners, grants, extensions and event triggers of a provider.
const providersDump = `{
	echo 'CREATE SCHEMA _heroku; ALTER SCHEMA _heroku OWNER TO heroku_admin; CREATE EXTENSION aws_s3 WITH SCHEMA public;'
	ltc exec %s -- pg_dump -U app -t orders -t migrations </dev/null | sed 's/OWNER TO app;/OWNER TO u5f3kq;/'
	echo 'GRANT ALL ON public.orders TO rds_superuser; REVOKE ALL ON SCHEMA public FROM rdsadmin;'
	echo "CREATE FUNCTION _heroku.refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END';"
	echo 'CREATE EVENT TRIGGER refuse ON sql_drop EXECUTE FUNCTION _heroku.refuse();'
} >../dump
sed '/^COPY public.orders/q' ../dump >../cut`

// importFromProvider first tries a part of the dump, which must change nothing.
func (s *shop) importFromProvider() error {
	if err := s.sh(providersDump, s.db); err != nil {
		return err
	}
	if s.sh("ltc database import %s ../cut", s.db) == nil {
		return violated(badImport, "a dump that was cut off has been imported")
	}
	if err := s.checkRows(s.project); err != nil {
		return err
	}

	if err := s.thenUndo("ltc database import %s ../dump; ltc database prune %[1]s --yes", s.db); err != nil {
		return err
	}
	if !strings.Contains(s.printed(), "aws_s3") || !strings.Contains(s.printed(), "event triggers were left out") {
		return violated(badImport, "it doesn't say what it has left out")
	}
	return nil
}

func (s *shop) addDomains() error {
	if s.primary != "" {
		must(s.t, s.sh("ltc domain remove web.%s www.%s; ltc domain remove web.%[1]s %[2]s", s.project, s.primary))
	}
	s.primary = fmt.Sprintf("shop%d.example.com", s.nextNumber())
	return s.sh("ltc domain add web.%s %s; ltc domain add web.%[1]s www.%[2]s --redirect", s.project, s.primary)
}

// addRedirect gives the service a name that redirects to its primary URL.
func (r *run) addRedirect(string) error {
	host := fmt.Sprintf("old%d.%s.example.com", r.nextNumber(), r.source.project)
	if err := r.sh("ltc domain add %s %s --redirect", r.source.app(), host); err != nil {
		return err
	}

	r.settings["domain"] = func(a app.App) bool {
		return slices.ContainsFunc(a.Routes, func(route app.Route) bool { return route.Host == host && a.RedirectHost(route, "") != "" })
	}
	if err := r.recover(); err != nil {
		return err
	}

	// That is its first own domain, if it has one.
	primary := fmt.Sprintf("%s-%s.lattice.localhost", r.source.service, r.source.project)
	routes := r.status().App.Routes
	if i := slices.IndexFunc(routes, func(route app.Route) bool { return strings.HasPrefix(route.Host, "www") }); i >= 0 {
		primary = routes[i].Host
	}
	return r.checkRedirect(host, primary)
}

// checkRedirect waits until a host sends its visitors to the same path and query at another.
func (r *run) checkRedirect(from, to string) error {
	const path = "/cart?item=1"
	var got *http.Response
	err := r.await(from+" redirects", func() bool {
		got = r.request(r.visitor, password, from+path)
		return got != nil && got.Header.Get("Location") != ""
	})
	if err == nil && got.Header.Get("Location") != "http://"+to+path {
		return violated(wrongRedirect, "%s redirects to %s, want %s", from, got.Header.Get("Location"), to)
	}
	return err
}
