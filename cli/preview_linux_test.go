package cli

import (
	"os"
	"path/filepath"
	"testing"

	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestPreviewAndDrillCommands(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	u := newUser(t, c)
	dir := t.TempDir()
	if err := c.PushImage("cluster/shop/web", c.Ready.Token); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte("services: {web: {build: ., ports: [8080]}}"), 0o600); err != nil {
		t.Fatal(err)
	}

	u.run("ltc create web.shop cluster/shop/web")
	deploy := "ltc preview deploy shop fix/cart --image web=cluster/shop/web "
	u.says(deploy+dir+" --output json 2>/dev/null | tr -d ' \n' | grep '^{'", `"urls":["http://web-fix-cart-shop.`, "exit 0")
	u.says("! "+deploy+dir+" --image wbe=cluster/shop/web", `no app "wbe"`, "exit 0")
	u.says("ltc previews", "fix/cart", "failed", "ltc release show", "exit 0")
	u.says("ltc preview enable shop 'fix/*' --data", "everybody who can push", "exit 0")

	for _, tt := range []struct{ args, want string }{
		{"preview deploy shop pr --from-release --image web=cluster/shop/web", "pr-shop\n"},
		{"preview list shop", "fix/cart\npr\n"},
		{"preview remove shop pr --yes", "pr-shop\n"},
		{"preview remove shop pr --yes", ""},
		{"preview disable shop", "shop\n"},
		{"volume backups drill --project shop --check web=true", "shop\n"},
	} {
		if got := u.run("ltc -q " + tt.args + " 2>/dev/null"); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.args, got, tt.want)
		}
	}

	u.says("! ltc volume backups drill --project shop", "try the backup of shop", "exit 0")
	u.says("ltc volume backups status", "never", "exit 0")
}
