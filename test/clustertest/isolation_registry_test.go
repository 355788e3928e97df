package clustertest_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	registryapi "github.com/distribution/distribution/v3/registry/api/v2"

	"lattice/app"
)

// registryPaths has a path below /v2/ for each route of the registry protocol.
var registryPaths = map[string][]string{
	registryapi.RouteNameBase:            {""},
	registryapi.RouteNameCatalog:         {"_catalog"},
	registryapi.RouteNameTags:            {"REPO/tags/list"},
	registryapi.RouteNameManifest:        {"REPO/manifests/latest", "REPO/manifests/DIGEST"},
	registryapi.RouteNameBlob:            {"REPO/blobs/DIGEST"},
	registryapi.RouteNameBlobUpload:      {"shop/loot/blobs/uploads/?mount=DIGEST&from=REPO", "shop/loot/blobs/uploads/?mount=DIGEST"},
	registryapi.RouteNameBlobUploadChunk: {"REPO/blobs/uploads/00000000-0000-0000-0000-000000000000?digest=DIGEST"},
}

const manifestTypes = "application/vnd.oci.image.manifest.v1+json, application/vnd.docker.distribution.manifest.v2+json"

var anyDigest = regexp.MustCompile(`sha256:[0-9a-f]{64}`)

// registryContent returns all that an admin can read of zebra in the registry, by path.
func (v *victim) registryContent() map[string]string {
	content := map[string]string{}
	get := func(path string) string {
		status, text := v.admin.send(v.t, v.Cluster, http.MethodGet, path, "", "Accept", manifestTypes)
		if status != http.StatusOK {
			v.t.Errorf("GET %s as an admin: got %d %s", path, status, text)
		}
		content[path] = text
		return text
	}

	web := v.Status("web.zebra").App
	get("/v2/zebra/web/tags/list")
	for repo, digest := range map[string]string{"zebra/web": web.Digest, app.FilesRepo: web.ConfigFiles[0].Digest} {
		for _, blob := range anyDigest.FindAllString(get("/v2/"+repo+"/manifests/"+digest), -1) {
			get("/v2/" + repo + "/blobs/" + blob)
		}
	}
	return content
}

// attackRegistry tries each method on each path, with each of the victim's digests in each repository.
func (v *victim) attackRegistry(who caller) {
	var catalog struct{ Repositories []string }
	must(0, json.Unmarshal([]byte(v.admin.read(v.t, v.Cluster, "/v2/_catalog")), &catalog))(v.t)
	repos := append(catalog.Repositories, "shop/loot", "shop/../zebra/web", app.FilesRepo+"/shop")
	before := v.registryContent()
	var digests []string
	for path := range before {
		digests = append(digests, anyDigest.FindAllString(path, 1)...)
	}

	for _, route := range registryapi.APIDescriptor.RouteDescriptors {
		if registryPaths[route.Name] == nil {
			v.t.Errorf("the route %s has no entry in registryPaths", route.Path)
		}

		for _, path := range registryPaths[route.Name] {
			for _, repo := range repos {
				for _, digest := range digests {
					if !strings.HasPrefix(repo, "shop/") || strings.Contains(path, "DIGEST") || strings.Contains(repo, "..") {
						v.attackRegistryPath(who, "/v2/"+strings.NewReplacer("REPO", repo, "DIGEST", digest).Replace(path), before)
					}
				}
			}
		}
	}

	for path, text := range before {
		digest := anyDigest.FindString(path)
		if strings.Contains(path, "/manifests/") { // a copy of the manifest, and an index that refers to it
			index := fmt.Sprintf(`{"schemaVersion": 2, "manifests": [{"mediaType": %q, "digest": %q, "size": %d}]}`,
				mediaTypeOf(text), digest, len(text))
			who.send(v.t, v.Cluster, http.MethodPut, "/v2/shop/loot/manifests/copy", text, "Content-Type", mediaTypeOf(text))
			who.send(v.t, v.Cluster, http.MethodPut, "/v2/shop/loot/manifests/index",
				index, "Content-Type", "application/vnd.oci.image.index.v1+json")
		} else if digest != "" { // a mount with its source in the body
			who.send(v.t, v.Cluster, http.MethodPost, "/v2/shop/loot/blobs/uploads/", "mount="+digest+"&from="+strings.Split(path[4:], "/blobs/")[0],
				"Content-Type", "application/x-www-form-urlencoded")
		}
	}

	for _, digest := range digests {
		for _, kind := range []string{"blobs", "manifests"} {
			v.attackRegistryPath(who, "/v2/shop/loot/"+kind+"/"+digest, before)
		}
	}

	for path, text := range v.registryContent() {
		if before[path] != text {
			v.t.Errorf("%s has changed from %q to %q", path, before[path], text)
		}
	}
}

// attackRegistryPath expects that no method on a path reveals any of the victim's content.
func (v *victim) attackRegistryPath(who caller, path string, content map[string]string) {
	for _, method := range []string{"POST", "PUT", "PATCH", "GET", "HEAD", "DELETE"} {
		status, text := who.send(v.t, v.Cluster, method, path, "", "Accept", manifestTypes)
		harmless := path == "/v2/" || (method == "POST" && status == http.StatusAccepted) // an empty upload has begun
		if status < 400 && !harmless && (status != http.StatusMovedPermanently || !strings.Contains(path, "/../")) {
			v.t.Errorf("%s %s: got %d %.200q", method, path, status, text)
		}
		if (!strings.Contains(path, "zebra") && strings.Contains(text, "zebra")) ||
			(text != "{}" && slices.Contains(slices.Collect(maps.Values(content)), text)) {
			v.t.Errorf("%s %s shows another project: %.200q", method, path, text)
		}
	}
}

func mediaTypeOf(manifest string) string {
	var m struct{ MediaType string }
	_ = json.Unmarshal([]byte(manifest), &m) // the registry has accepted it
	return m.MediaType
}
