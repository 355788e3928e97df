package source

import (
	"os/exec"
	"path/filepath"
	"testing"

	"lattice/test/needs"
)

func TestCheckoutsThatAreBehind(t *testing.T) {
	needs.Programs(t, "git")
	const setUp = `commit() { echo $1 >file; git add .
			GIT_COMMITTER_DATE="170000000$1 +0000" git -c user.name=a -c user.email=a@b commit -qm $1; }
		clone() { git clone -q $2 file://$PWD ../$1; }
		git init -q origin; cd origin
		commit 1; commit 2; clone stale; clone stale-shallow '--depth 1'; clone diverged
		commit 3; clone deployed; clone reset; git -C ../reset reset -q --hard HEAD^
		commit 4; commit 5; clone ahead; clone ahead-shallow '--depth 1'
		cd ../diverged; commit 6; git init -q ../unrelated; cd ../unrelated; commit 7; mkdir ../plain`

	top := t.TempDir()
	cmd := exec.Command("sh", "-ec", setUp)
	cmd.Dir = top
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	deployed := CheckoutOf(t.Context(), filepath.Join(top, "deployed"))
	for name, want := range map[string]bool{
		"deployed": false, "ahead": false, "ahead-shallow": false, "plain": false,
		"stale": true, "stale-shallow": true, "reset": true, "diverged": true, "unrelated": true,
	} {
		dir := filepath.Join(top, name)
		if got := HistoryIn(t.Context(), dir).IsBehind(CheckoutOf(t.Context(), dir), deployed); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
}
