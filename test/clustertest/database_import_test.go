package clustertest_test

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
)

//test:race
func TestDatabaseImport(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*busyShop){
		"waits":              (*busyShop).testImportWaitsForADeploy,
		"is waited for":      (*busyShop).testDeployWaitsForAnImport,
		"slow upload":        (*busyShop).testUploadHoldsNobodyUp,
		"lost in the upload": (*busyShop).testLostUploadChangesNothing,
		"lost afterwards":    (*busyShop).testImportOutlastsItsClient,
		"Ctrl-C":             (*busyShop).testInterruptedImportSaysWhatIsLeft,
		"refused":            (*busyShop).testRefusalReachesAClientThatIsSending,
	} {
		runVirtual(t, name, func(t *testing.T) {
			c := newBusyShop(t)
			c.Program("sh", c.actAsDatabase)
			c.Create("db.shop", 1, app.Spec{})
			c.WaitRunning("db.shop", 1)
			test(c)
		})
	}
}

// actAsDatabase stands in for the scripts of a database, whose import takes a minute.
func (c *busyShop) actAsDatabase(p *clustertest.Process) int {
	if !slices.Contains(p.Args, "import") {
		p.Println("postgres")
		return 0
	}
	if p.Getenv("LATTICE_DATABASE") == "missing" {
		return 1
	}

	input, _ := io.ReadAll(p) // the end marker says whether it is complete
	dump, isComplete := strings.CutSuffix(string(input), p.Getenv("LATTICE_END"))
	if !isComplete || !p.Sleep(time.Minute) {
		return 1
	}
	c.note(&c.steps, "imported-"+dump[:min(len(dump), 4)])
	p.Println("before")
	return 0
}

func (c *busyShop) importDump(ctx context.Context, dump io.Reader) <-chan error {
	return inBackground(func() error {
		kept, err := c.ImportDatabase(ctx, "db.shop", api.DatabaseImport{Index: app.NoIndex}, dump)
		if err == nil && kept != "before" {
			c.t.Errorf("the old data is kept as %q", kept)
		}
		return err
	})
}

// slowDump returns a dump of which a megabyte arrives at once. The rest arrives when finish is called.
func (c *busyShop) slowDump() (dump io.Reader, finish func()) {
	rest, w := io.Pipe()
	finish = func() { w.Close() }
	c.t.Cleanup(finish)
	return io.MultiReader(strings.NewReader("slow"), io.LimitReader(rand.NewChaCha8([32]byte{}), 1<<20), rest), finish
}

func (c *busyShop) expectSteps(want string) {
	c.t.Helper()
	if got := c.joined(&c.steps); got != want {
		c.t.Errorf("the steps were %s, want %s", got, want)
	}
}

// expectImport waits for the end of the import, and checks its record and its event.
func (c *busyShop) expectImport(state app.OperationState, inError string) {
	c.t.Helper()
	time.Sleep(5 * time.Minute)
	if o := c.newest(app.OperationImport, state); !strings.Contains(o.Error, inError) {
		c.t.Errorf("the import has ended with %q, want %q", o.Error, inError)
	}

	var events []app.Event
	check(c.t, c.Events(c.t.Context(), app.EventQuery{Kind: "operation", Limit: -1}, false, func(e app.Event) error {
		events = append(events, e)
		return nil
	}))
	if !slices.ContainsFunc(events, func(e app.Event) bool {
		return strings.Contains(e.Message, "import of database db.shop") && strings.Contains(e.Message, string(state))
	}) {
		c.t.Errorf("no event says that the import has %s: %+v", state, events)
	}
}

func (c *busyShop) testImportWaitsForADeploy() {
	running := c.up(2)
	id := c.newest(app.OperationDeploy, app.OperationRunning).ID
	dump, finish := c.slowDump()
	finish()
	imported := c.importDump(c.context(), dump)
	c.expectOutput("'ltc operation cancel " + id + "'")

	check(c.t, errors.Join(<-running, <-imported))
	c.expectSteps("begin-1 end-1 begin-2 end-2 imported-slow")
	c.expectImport(app.OperationSucceeded, "")
}

func (c *busyShop) testDeployWaitsForAnImport() {
	imported := c.importDump(c.context(), strings.NewReader("rows"))
	check(c.t, errors.Join(<-c.up(2), <-imported))
	c.expectSteps("begin-1 end-1 imported-rows begin-2 end-2")
}

func (c *busyShop) testUploadHoldsNobodyUp() {
	dump, finish := c.slowDump()
	imported := c.importDump(c.context(), dump)
	running := c.up(2)
	c.newest(app.OperationDeploy, app.OperationRunning)
	finish()

	check(c.t, errors.Join(<-running, <-imported))
	c.expectSteps("begin-1 end-1 begin-2 end-2 imported-slow")
}

func (c *busyShop) testLostUploadChangesNothing() {
	ctx, leave := context.WithCancelCause(c.context())
	dump, _ := c.slowDump()
	imported := c.importDump(ctx, dump)
	leave(client.ErrDetached)
	<-imported

	c.expectImport(app.OperationInterrupted, "db.shop is unchanged")
	c.expectSteps("begin-1 end-1")
}

func (c *busyShop) testImportOutlastsItsClient() {
	ctx, leave := context.WithCancelCause(c.context())
	imported := c.importDump(ctx, strings.NewReader("rows"))
	leave(client.ErrDetached)
	<-imported

	c.expectImport(app.OperationSucceeded, "")
	c.expectSteps("begin-1 end-1 imported-rows")
}

func (c *busyShop) testInterruptedImportSaysWhatIsLeft() {
	slow, finish := c.slowDump()
	for dump, left := range map[io.Reader]string{slow: "db.shop is unchanged", strings.NewReader("rows"): "either all of the old data"} {
		ctx, interrupt := context.WithCancel(c.context())
		imported := c.importDump(ctx, dump)
		interrupt()
		if dump == slow {
			finish() // Ctrl-C also ends the program that writes the dump
		}
		<-imported

		c.expectOutput(left)
		c.expectImport(app.OperationCancelled, left)
	}
}

func (c *busyShop) testRefusalReachesAClientThatIsSending() {
	dump, _ := c.slowDump()
	_, err := c.ImportDatabase(c.t.Context(), "db.shop", api.DatabaseImport{Database: "missing"}, dump)
	if err == nil || !strings.Contains(err.Error(), "db.shop is unchanged: exit code 1") {
		c.t.Errorf("got %v", err)
	}
	c.expectImport(app.OperationFailed, "exit code 1")
}
