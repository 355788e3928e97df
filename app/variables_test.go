package app

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestRightsOfAStoredSource(t *testing.T) {
	admin := AdminToken()
	editor := Principal{Name: "ann", Role: RoleEditor}
	privileged := App{Name: "web.shop", Spec: Spec{Privileged: true}}
	for _, tt := range []struct {
		who, author Principal
		way         ReleaseTrigger
		allowed     string
	}{
		{admin, admin, TriggerUp, "[directories passthrough ports]"},
		{admin, editor, TriggerUp, "[]"},
		{editor, admin, TriggerUp, "[]"},
		{admin, Principal{}, TriggerApply, "[]"},
		{admin, admin, TriggerPush, "[ports]"},
		{admin, admin, TriggerGit, "[]"},
	} {
		p := Project{Name: "shop"}
		who, err := tt.who.ForStoredSource(Release{Project: "shop", Trigger: TriggerVariables}, SourceAuthor{Trigger: tt.way}, tt.author)
		allowed := fmt.Sprint(p.For(who).Allowed)
		keepsAccess := p.CheckDeploy(who.DeployRights(), privileged) == nil
		if err != nil || who.HasProject("other") || allowed != tt.allowed || keepsAccess != tt.way.IsLocal() {
			t.Errorf("%s after %s by %q: got %s, %t and %v, want %s", tt.who.Name, tt.way, tt.author.Name, allowed, keepsAccess, err, tt.allowed)
		}
	}
}

func TestRememberedValuesKeepTheirUser(t *testing.T) {
	before := Remembered{Values: []Variable{{Name: "A", Value: "1", User: "admin"}, {Name: "B", Value: "1", User: "admin"}}}
	sent := Remembered{Values: []Variable{{Name: "A", Value: "1"}, {Name: "B", Value: "2", User: "admin"}}}
	if got := sent.After(before, Owner{Name: "ann"}, time.Time{}).Values; got[0].User != "admin" || got[1].User != "ann" {
		t.Errorf("got %+v", got)
	}
}

func TestInvalidVariables(t *testing.T) {
	large := strings.Repeat("hush", MaxVariableBytes/4)
	for _, set := range []map[string]string{{"": ""}, {"A=hush": ""}, {"A": "hush\x00"}, {"A": large + "!"}, {"A": large, "B": large}} {
		err := ProjectVariables{}.With(VariablesChange{Set: set}, Owner{}, time.Time{}).Validate()
		if err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%.20q: got %v", set, err)
		}
	}
}
