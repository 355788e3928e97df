package sequences

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/test/lab"
	"lattice/test/needs"
	"lattice/test/tier"
)

// These sequences have a web service, a migration and a managed PostgreSQL. After each step, they read the rows through the service's
// own DATABASE_URL, and count how often each version of the migration has run.

const (
	migrationRanAgain kind = "migration of a rejected release ran again"
	falseSuccess      kind = "broken release succeeded"
)

// shopFile takes the project, the version, the migration's exit code, and the status of the front page.
const shopFile = `name: %[1]s
x-app: &app {image: cluster/%[1]s/app:1, environment: {V: "%[2]d"}, init: true}
services:
  migrate:
    <<: *app
    command: [sh, -ec, 'psql "$$DATABASE_URL" -qc "INSERT INTO migrations VALUES ($$V)"; exit %[3]d']
  web:
    <<: *app
    command: [sh, -ec, 'mkdir -p /tmp/cgi-bin; cd /tmp/cgi-bin; cp /page index.cgi; chmod +x *; exec busybox httpd -f -p 8080 -h /tmp']
    configs: [{source: page, target: /page}]
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-lattice: {routes: ["web-%[1]s:8080"]}
configs:
  page: {content: "#!/bin/sh\nprintf 'Status: %[4]d Page\\r\\n\\r\\n'"}
`

// A shop is a run with that project.
type shop struct {
	*run
	project, db string
	server      string // the database's first image

	rows     []string    // that the database must have
	version  int         // that is deployed
	attempt  int         // the version that this step has tried to deploy, or 0
	runs     map[int]int // the most runs that were seen of each version's migration
	backedUp []string    // the rows in the newest backup; nil: there is none
	hasFork  bool
	offsite  string // the directory with the backups and their passphrase, once the cluster's state has a backup

	form    form   // of the deployed version
	notes   int    // the rows of the declared database; 0: it was never declared
	primary string // the domain that www redirects to; empty: there is none
}

var shopSteps = map[string]func(*shop) error{
	"deploy":        func(s *shop) error { return s.deploy("ltc deploy") },
	"up":            func(s *shop) error { return s.deploy("ltc compose up -d --force") },
	"bad-migration": func(s *shop) error { return s.deployBroken("ltc compose up -d --force", 1, 200) },
	"bad-page":      func(s *shop) error { return s.deployBroken("ltc deploy", 0, 500) },
	"bad-rehearsal": func(s *shop) error { return s.deployBroken("ltc deploy --rehearse", 0, 500) },
	"rollback":      (*shop).rollBack,
	"stop":          func(s *shop) error { return s.sh("ltc project stop %s; ltc project start %[1]s", s.project) },
	"restart":       func(s *shop) error { return s.sh("ltc compose -p %s restart", s.project) },
	"upgrade":       (*shop).upgrade,
	"downgrade":     (*shop).upgradeAndGoBack,
	"import":        (*shop).importDump,
	"password":      func(s *shop) error { return s.sh("ltc database password %s", s.db) },
	"backup":        (*shop).backUp,
	"restore":       (*shop).restore,
	"rewind":        (*shop).rewind,
	"rescue":        (*shop).rescue,
	"fork":          (*shop).forkOrRefresh,
	"disaster":      (*shop).meetDisaster,
	"delete":        (*shop).deleteShop,

	"procfile":  (*shop).changeProcfile,
	"declare":   (*shop).declare,
	"run-job":   (*shop).runJob,
	"undeclare": func(s *shop) error { return s.undeclare("true") },
	"down":      func(s *shop) error { return s.undeclare("ltc compose down --volumes --remove-orphans") },
	"provider":  (*shop).importFromProvider,
	"domains":   (*shop).addDomains,
}

// fixedShops has the steps for each number of machines.
var fixedShops = map[int]string{
	1: "rollback stop bad-migration restart fork backup upgrade password rewind restore fork rescue bad-page stop bad-rehearsal " +
		"disaster import delete",
	3: "disaster rewind downgrade rescue domains declare run-job rollback procfile provider bad-migration undeclare down",
}

func TestPostgresSequences(t *testing.T) {
	tier.Long(t, "data")
	needs.Btrfs(t)
	if *replayFlag != "" {
		t.Skip("these sequences are repeated by their seed")
	}
	t.Parallel()

	deadline := time.Now().Add(time.Duration(*minutesFlag * float64(time.Minute)))
	inParallel(t, 2, func(t *testing.T, i int) {
		machines := []int{1, 3}[i]
		s := newShop(newCluster(t, machines))
		steps := strings.Fields(fixedShops[machines])
		random := rand.New(rand.NewPCG(*seedFlag, uint64(machines)))
		names := slices.Sorted(maps.Keys(shopSteps))

		for n := 0; n < len(steps) || time.Now().Before(deadline); n++ {
			if n == len(steps) {
				steps = append(steps, names[random.IntN(len(names))])
			}
			if err := s.takeStep(steps[n]); err != nil {
				t.Fatalf("%v\nwith the seed %d, after: %s\n%s", err, *seedFlag, strings.Join(steps[:n+1], " "), s.printed())
			}
		}
		t.Logf("%d steps with PostgreSQL, and no violation", len(steps))
		if *minutesFlag > 0 {
			fmt.Printf("%d steps with PostgreSQL on %d machines, and no violation\n", len(steps), machines)
		}
	})
}

func newShop(c *cluster) *shop {
	r := c.newRun(nil)
	s := &shop{run: r, project: r.source.project, db: "db." + r.source.project, runs: map[int]int{}}

	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	img, err := lab.DatabaseImage(append(servers, "postgres")[0])
	must(c.t, err)
	must(c.t, tarball.WriteToFile(filepath.Join(r.repo.Dir, "../postgres.tar"), name.MustParseReference("postgres"), img))

	// The apps need its psql, but not its volume.
	file, err := img.ConfigFile()
	must(c.t, err)
	config := file.Config
	config.Volumes = nil
	config.ExposedPorts = nil
	img, err = mutate.Config(img, config)
	must(c.t, err)
	must(c.t, tarball.WriteToFile(filepath.Join(r.repo.Dir, "../app.tar"), name.MustParseReference("app"), img))

	s.server = s.pushServer()
	must(c.t, s.sh("ltc push ../app.tar cluster/%s/app:1; ltc database create %s postgres --image %s", s.project, s.db, s.server))
	if len(c.machines) > 1 {
		must(c.t, s.sh("ltc volume set %s --copies 1", s.db))
	}

	must(c.t, s.sh(`ltc database shell %s -- -qc 'CREATE TABLE orders (id int); CREATE TABLE migrations (version int)' </dev/null
		ltc database bind web.%s db; ltc database bind migrate.%[2]s db`, s.db, s.project))
	must(c.t, s.deployAs(composeFile, "ltc deploy"))
	return s
}

// pushServer returns the image of the database under a new tag.
func (s *shop) pushServer() string {
	ref := fmt.Sprintf("cluster/%s/postgres:15.%d", s.project, s.nextNumber())
	must(s.t, s.sh("ltc push ../postgres.tar %s", ref))
	return ref
}

func (s *shop) takeStep(step string) error {
	must(s.t, lab.Interrupted())
	began := time.Now()
	s.output = ""
	s.attempt = 0
	if err := s.addRow(); err != nil {
		return err
	}
	if err := shopSteps[step](s); err != nil {
		return err
	}

	if *traceFlag {
		fmt.Printf("%s %s (%.1f s)\n", s.t.Name(), step, time.Since(began).Seconds())
	}
	return errors.Join(s.checkRows(s.project), s.checkMigrations(), s.checkServices())
}

// query returns the words that the web service of a project gets for a statement.
func (s *shop) query(project, statement string) (words []string, err error) {
	script := fmt.Sprintf(`ltc exec web.%s -- sh -c 'psql "$DATABASE_URL" -qAt -F " " -c "%s"' </dev/null`, project, statement)
	var last error
	err = s.await("web."+project+" reaches its database", func() bool {
		var out string
		out, last = lab.Output(s.machines[0].Shell("/", script))
		words = strings.Fields(out)
		return last == nil
	})
	return words, errors.Join(err, last)
}

func (s *shop) addRow() error {
	id := fmt.Sprint(s.nextNumber())
	s.rows = append(slices.Clip(s.rows), id)
	_, err := s.query(s.project, "INSERT INTO orders VALUES ("+id+")")
	return err
}

func (s *shop) checkRows(project string) error {
	got, err := s.query(project, "SELECT DISTINCT id FROM orders ORDER BY id")
	if err == nil && !slices.Equal(got, s.rows) {
		return violated(recordsLost, "%s has the rows %v, want %v", project, got, s.rows)
	}
	return err
}

func (s *shop) checkMigrations() error {
	words, err := s.query(s.project, "SELECT version, count(*) FROM migrations GROUP BY version")
	for pair := range slices.Chunk(words, 2) {
		version, _ := strconv.Atoi(pair[0])
		runs, _ := strconv.Atoi(pair[len(pair)-1])
		if runs > s.runs[version] && version != s.version && version != s.attempt {
			return violated(migrationRanAgain, "version %d has run %d times, although %d is deployed", version, runs, s.version)
		}
		s.runs[version] = max(s.runs[version], runs)
	}
	return err
}

func (s *shop) deploy(command string) error {
	s.version = s.nextNumber()
	s.writeFile(s.version, 0, 200)
	return s.sh("%s", s.adapt(command))
}

func (s *shop) deployBroken(command string, exitCode, status int) error {
	s.attempt = s.nextNumber()
	s.writeFile(s.attempt, exitCode, status)
	defer s.writeFile(s.version, 0, 200)

	err := s.sh("%s", s.adapt(command))
	switch {
	case err == nil:
		return violated(falseSuccess, "with the exit code %d and the status %d", exitCode, status)
	case !errors.Is(err, errRefused):
		return err
	case status >= 500 && !strings.Contains(s.printed(), "with the status 500"):
		return fmt.Errorf("it has failed for another reason: %w", err)
	}
	return nil
}

func (s *shop) rollBack() error {
	good, former := s.version, s.form
	if err := s.deployAs(form(s.numbers)%forms, "ltc deploy"); err != nil {
		return err
	}

	s.attempt = s.version
	s.version = good
	s.form = former
	s.writeFile(good, 0, 200)
	return s.sh("ltc rollback --project %s", s.project)
}

// removeKeptVolumes keeps the disk from filling.
func (s *shop) removeKeptVolumes() {
	for _, v := range s.volumesOfShop() {
		if v.App == s.db && len(v.Apps) == 0 && !v.Removing && v.State != app.VolumeSpare {
			must(s.t, s.api.PurgeVolume(s.ctx, v.ID))
		}
	}
}

func (s *shop) upgrade() error {
	s.removeKeptVolumes()
	return s.sh("ltc database upgrade %s %s", s.db, s.pushServer())
}

func (s *shop) volumesOfShop() []app.VolumeStatus {
	all, err := s.api.Volumes(s.ctx)
	must(s.t, err)
	return all
}

// thenUndo adds a row that a command must take back.
func (s *shop) thenUndo(format string, args ...any) error {
	before := s.rows
	if err := s.addRow(); err != nil {
		return err
	}
	s.rows = before
	return s.sh(format, args...)
}

func (s *shop) upgradeAndGoBack() error {
	if err := s.upgrade(); err != nil {
		return err
	}
	return s.thenUndo("ltc database rollback %s --yes", s.db)
}

func (s *shop) importDump() error {
	if err := s.sh("ltc database dump %s ../dump --replace", s.db); err != nil {
		return err
	}
	return s.thenUndo("ltc database import %s ../dump; ltc database prune %[1]s --yes", s.db)
}

func (s *shop) backUp() error {
	s.backedUp = s.rows
	return s.sh("ltc volume backup --project %s --max-pause 1m", s.project)
}

func (s *shop) restore() error {
	if s.backedUp == nil {
		return s.backUp()
	}
	s.rows = s.backedUp
	return s.sh("ltc volume restore %s latest --yes", s.db)
}

// markMoment returns a second at which the database has its current rows, and that it can be restored to.
func (s *shop) markMoment() (string, error) {
	err := s.await("the window reaches the present", func() bool {
		service, _ := s.api.Service(s.ctx, s.db) // the time limit reports a failure
		return service.Server != nil && service.Server.Recovery.Windows.Contains(time.Now().Add(time.Hour))
	})

	at := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(at) + time.Millisecond)
	return at.Format(time.RFC3339), err
}

func (s *shop) rewind() error {
	s.removeKeptVolumes()
	at, err := s.markMoment()
	if err != nil {
		return err
	}
	return s.thenUndo("ltc database restore %s --at %s --yes", s.db, at)
}

// rescue deletes all rows, and copies them back from a second database.
func (s *shop) rescue() error {
	at, err := s.markMoment()
	if err != nil {
		return err
	}
	if _, err := s.query(s.project, "DELETE FROM orders"); err != nil {
		return err
	}

	return s.sh(`ltc database restore %s --at %s --as r%d
		ltc database shell r%[3]d.%[4]s -- -qc 'COPY orders TO STDOUT' </dev/null | ltc database shell %[1]s -- -c 'COPY orders FROM STDIN'
		ltc database remove r%[3]d.%[4]s --delete-data --yes`, s.db, at, s.nextNumber(), s.project)
}

func (s *shop) forkOrRefresh() error {
	name := s.project + "-copy"
	command := "ltc fork add " + s.project + " " + name
	if s.hasFork {
		command = "ltc fork refresh " + name + " --yes"
	}
	if err := s.sh("%s", command); err != nil {
		return err
	}

	s.hasFork = true
	const password = "$(ltc exec db.%s -- sh -c 'echo $POSTGRES_PASSWORD' </dev/null)"
	if err := s.sh(`own=`+password+`; test "$own" != "`+password+`"`, name, s.project); err != nil {
		return violated(forkFailed, "it has its parent's password: %v", err)
	}
	return s.checkRows(name)
}

// meetDisaster loses the database's machine right after an upgrade.
func (s *shop) meetDisaster() error {
	if len(s.machines) == 1 {
		return s.burnAfterUpgrade()
	}

	if s.volumeInUse().Cell == s.machines[0].Name {
		if err := s.sh("ltc volume move %s --to b", s.db); err != nil {
			return err
		}
	}
	written := time.Now()
	err := s.await("the database has a copy", func() bool {
		return slices.ContainsFunc(s.volumeInUse().CopyStatus, func(c app.CopyStatus) bool { return c.CurrentAt.After(written) })
	})
	if err != nil {
		return err
	}
	if err := s.upgrade(); err != nil {
		return err
	}

	i := slices.IndexFunc(s.machines, func(m *lab.Machine) bool { return m.Name == s.volumeInUse().Cell })
	if i <= 0 { // the brain's machine stays
		return nil
	}
	m := s.machines[i]
	must(s.t, m.PowerOff())
	if err := s.await(m.Name+" counts as dead", func() bool { return s.cell(m).State == app.CellDead }); err != nil {
		return err
	}

	failure := s.sh("ltc volume failover --force %s", s.db)
	return errors.Join(failure, m.PowerOn(), s.awaitCells())
}

func (s *shop) volumeInUse() app.VolumeStatus {
	all := s.volumesOfShop()
	return all[slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.App == s.db && len(v.Apps) > 0 })]
}

// burnAfterUpgrade restores a cluster whose state is older than the version of its database.
func (s *shop) burnAfterUpgrade() error {
	if s.hasFork { // it has no backup
		s.hasFork = false
		must(s.t, s.sh("ltc fork remove %s-copy --yes", s.project))
	}
	if s.offsite == "" {
		s.offsite = filepath.Join(s.lab.Dir, "fire")
		must(s.t, s.sh("mkdir %[1]s; ltc volume backups location %[1]s/offsite; cp $LAB/passphrase %[1]s", s.offsite))
	}

	if err := s.sh("ltc volume backup --cluster --max-pause 1m"); err != nil {
		return err
	}
	if err := errors.Join(s.upgrade(), s.addRow(), s.backUp()); err != nil {
		return err
	}

	m := s.machines[0]
	m.KillLattice()
	err := s.sh("lattice down --delete-data; lattice brain restore %[1]s/offsite --passphrase-file %[1]s/passphrase", s.offsite)
	if err != nil {
		return err
	}
	return s.switchOff(m) // so that Lattice is a process of the lab again
}
