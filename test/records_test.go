package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"lattice/app"
)

// A recordRule says whose rights a kind of stored record has, and what happens when that user leaves.
type recordRule struct {
	rights  string
	leaving string         // empty if work says it
	work    []app.WorkKind // as which owners.Keeper knows it; TestUserLeaves tries each
}

var (
	ofCluster = recordRule{rights: "the cluster's: only admins or Lattice itself change it", leaving: "it stays"}
	ofProject = recordRule{rights: "its project's: what it may use was checked when it was stored", leaving: "it stays"}
	history   = recordRule{rights: "none: it only says what has happened", leaving: "it stays"}
)

func ofUser(work ...app.WorkKind) recordRule {
	return recordRule{rights: "its app.Owner's", work: work}
}

// recordRules has the rule for each kind of row in the store.
var recordRules = map[string]recordRule{
	"alert-receiver": ofUser(app.WorkReceiver),
	"apps":           ofUser(app.WorkAppUpdates),
	"forks":          ofUser(app.WorkForkPassword),
	"join-tokens":    ofUser(app.WorkJoinToken),
	"log-drains":     ofUser(app.WorkLogDrain),
	"named-tokens":   ofUser(app.WorkToken),
	"projects":       ofUser(app.WorkProjectUpdates),
	"repositories":   ofUser(app.WorkRepository),
	"schedules":      ofUser(app.WorkSchedule, app.WorkScheduleCallback),
	"ssh-keys":       ofUser(app.WorkSSHKey),
	"tasks":          ofUser(app.WorkCallback),
	"users":          ofUser(app.WorkInvitation),

	"backup-plans":       {rights: "the cluster's if an admin has set it, or else its project's", leaving: "it stays"},
	"deploys":            {rights: "its user's in one project, at each request", leaving: "it fails, and is reverted"},
	"image-grants":       {rights: "an admin's if one has chosen the registry, or else its projects'", leaving: "it stays"},
	"operations":         {rights: "those of the request that has begun it, while its term lasts", leaving: "it is interrupted"},
	"previews":           {rights: "the repository's, or those of each push", leaving: "it stays, and pauses with the repository"},
	"restore-drills":     {rights: "the cluster's if an admin has set it, or else its project's", leaving: "it stays"},
	"logins":             {rights: "its user's, at each request", leaving: "it ends"},
	"project-image-tags": {rights: "its project's; its builder can use it in others", leaving: "it stays in its project"},
	"records/app":        {rights: "its processes follow web as the user who has changed that", leaving: "they follow as the project"},
	"records/fresh":      {rights: "none", leaving: "it expires, or is deleted before the name is used again"},
	"records/package":    {rights: "its builds have at most its uploader's", leaving: "they have at most its project's"},
	"records/role":       {rights: "none: the user's account decides", leaving: "it is deleted before the name is used again"},
	"records/service":    {rights: "its drain has those of the user who has set the URL", leaving: "its drain ends"},
	"variables":          {rights: "its project's; only an admin's value can choose access to a machine", leaving: "it stays, as an editor's"},

	"acme":                   ofCluster,
	"alert-leader":           ofCluster,
	"allowed-images":         ofCluster,
	"backup-s3-keys":         ofCluster,
	"brains":                 ofCluster,
	"catalogs":               ofCluster,
	"cells":                  ofCluster,
	"cluster":                ofCluster,
	"features":               ofCluster,
	"images-imported":        ofCluster,
	"orders":                 ofCluster,
	"records/domain":         ofCluster,
	"records/environment":    ofCluster,
	"records/org":            ofCluster,
	"records/quota":          ofCluster,
	"records/security-group": ofCluster,
	"registries":             ofCluster,
	"settings":               ofCluster,
	"ssh-host":               ofCluster,
	"trust":                  ofCluster,

	"alert-silence":       ofProject,
	"backup-repositories": ofProject,
	"host-paths":          ofProject,
	"image-tags":          ofProject,
	"images":              ofProject,
	"fork-variables":      ofProject,
	"kept-forks":          ofProject,
	"database-archives":   ofProject,
	"managed-services":    ofProject,
	"placements":          ofProject,
	"records/build":       ofProject,
	"records/diego":       ofProject,
	"records/route":       ofProject,
	"records/space":       ofProject,
	"records/task":        ofProject,
	"registry-logins":     ofProject,
	"release/":            ofProject,
	"revisions":           ofProject,
	"secrets":             ofProject,
	"volumes":             ofProject,
	"writers":             ofProject,

	"alert":                history,
	"backup-failures":      history,
	"deploy-output/":       history,
	"image-builds":         history,
	"records/deleted-app":  history,
	"records/retired":      history,
	"records/ssh-refusals": history,
}

func TestEveryStoredRecordSaysWhoseRightsItHas(t *testing.T) {
	kinds := storedKinds(t)
	for kind, file := range kinds {
		rule := recordRules[kind]
		if rule.rights == "" || (rule.leaving == "" && len(rule.work) == 0) {
			t.Errorf("%s stores %q: say in recordRules whose rights that has, and what happens when that user leaves", file, kind)
		}
	}

	var work []app.WorkKind
	for kind, rule := range recordRules {
		work = append(work, rule.work...)
		if kinds[kind] == "" {
			t.Errorf("nothing stores %q: remove it from recordRules", kind)
		}
	}
	for kind := range app.WorkRules {
		if !slices.Contains(work, kind) {
			t.Errorf("no record in recordRules has the work %s", kind)
		}
	}
}

var (
	kindName   = regexp.MustCompile(`^(\w+\.)?([kK]ind\w*|\w+Kind)\b`)
	readsAKind = regexp.MustCompile(`^table\.Open\[|\.Rows$|^s\.\w+\.open$`)
)

// storedKinds returns a file for each kind of row. A kind is a constant that is named as one, or a literal with which rows are read.
func storedKinds(t *testing.T) map[string]string {
	all := slices.DeleteFunc(sources(t), func(f source) bool { return f.test || top(f.pkg) == "test" })
	hasRows := map[string]bool{}
	for _, f := range all {
		hasRows[f.pkg] = hasRows[f.pkg] || slices.Contains(f.imports, module+"internal/table")
	}

	kinds := map[string]string{}
	for _, f := range all {
		if !hasRows[f.pkg] {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), f.name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}

		for node := range ast.Preorder(file) {
			prefix, expr := kindIn(node)
			kind, err := strconv.Unquote(expr)
			switch {
			case err == nil:
				kinds[prefix+kind] = f.name
			case expr != "" && !kindName.MatchString(strings.TrimPrefix(expr, `"records/" + `)):
				t.Errorf("%s reads rows of the kind %s: name its constant kindSomething, so that this test finds it", f.name, expr)
			}
		}
	}

	return kinds
}

// kindIn returns the source text of the kind that a node defines or reads, or "", and what the store puts before it.
func kindIn(node ast.Node) (prefix, expr string) {
	switch n := node.(type) {
	case *ast.ValueSpec:
		if n.Type == nil && len(n.Values) == 1 && kindName.MatchString(n.Names[0].Name) {
			return "", types.ExprString(n.Values[0])
		}
	case *ast.CallExpr:
		function := types.ExprString(n.Fun)
		switch {
		case len(n.Args) == 0 || types.ExprString(n.Args[0]) == "ctx" || !readsAKind.MatchString(function):
		case strings.HasSuffix(function, ".open"): // of Cloud Foundry's API
			return "records/", types.ExprString(n.Args[0])
		default:
			return "", types.ExprString(n.Args[len(n.Args)-1])
		}
	}

	return "", ""
}

// allRights lists the files that may act with all rights without a user, and why.
var allRights = map[string]string{
	"leader/deploys/fork.go": "removing a fork ends everybody's deploys to it",
	"leader/forks/create.go": "a fork's apps are copies that package fork has confined, with names that it has chosen",
	"leader/forks/remove.go": "an accepted removal is finished, also if its user leaves",
	"leader/forks/serve.go":  "cleans up after forks that have failed",

	"leader/databases/archiver.go": "it only runs our own script in a managed database, for its project's archive",
	"leader/databases/password.go": "a database that has its new password must not be left with apps that lack it",
	"leader/forks/operations.go":   "it only reads whether a fork has an error",

	"leader/drills/drills.go":   "it lists all drills for alerts, which are filtered by project",
	"leader/drills/run.go":      "a drill that only admins can change belongs to the cluster, like their backup plans",
	"leader/previews/follow.go": "a preview ends with its branch, also if its user has left",

	"leader/volumechanges/volumechanges.go": "it only deletes the copies that an interrupted operation has made itself",

	"app/ownership/claim.go": "it checks names that a project already has, and those of adopted apps",
	"auth/access/users.go":   "it identifies the admin token",
	"node/brain/metrics.go":  "the port for metrics shows all projects",
	"leader/deploys/undo.go": "it only brings back what was there before a deploy",
	"scheduler/hosts.go":     "it judges the names in projects that have no limited editors",

	"scheduler/schedulertest/schedulertest.go": "only tests use it",
}

func TestFewPlacesActWithAllRights(t *testing.T) {
	takes := regexp.MustCompile(`app\.(System|AdminToken)\(`)
	for _, f := range sources(t) {
		if f.test || top(f.pkg) == "test" {
			continue
		}

		text, err := os.ReadFile(f.name)
		if err != nil {
			t.Fatal(err)
		}
		if takes.Match(text) != (allRights[f.name] != "") {
			t.Errorf("%s disagrees with allRights: act for the principal of the request or of the record, or give a reason there", f.name)
		}
	}
}
