package registry_test

import (
	"net/http"
	"testing"

	"lattice/app"
	"lattice/registry"
)

func TestViewersPullOnlyWhatWasNotBuiltHere(t *testing.T) {
	b := newBrain(t, t.TempDir())
	viewer := editorOf("shop")
	viewer.Role = app.RoleViewer
	client := http.Client{Transport: callerTransport{viewer}}

	for repo, tt := range map[string]struct {
		by   registry.Caller
		want int
	}{
		"shop/base": {editorOf("shop"), http.StatusOK},
		"shop/web":  {buildOf("shop"), http.StatusUnauthorized},
	} {
		img, _ := randomImage(t, 1, 1)
		config, err := img.ConfigName()
		must(t, err, b.pushAs(t, tt.by, repo+":1", img))

		resp, err := client.Get("http://" + b.host + "/v2/" + repo + "/blobs/" + config.String())
		must(t, err)
		resp.Body.Close()
		if resp.StatusCode != tt.want {
			t.Errorf("%s: got %d, want %d", repo, resp.StatusCode, tt.want)
		}
	}
}
