package migrations

import (
	"cmp"
	"slices"
	"strings"

	"github.com/distribution/reference"
)

// identifyBuilders adds the user's ID to the images that admins have built with 0.2.0, so that these stay available in their other
// projects. An editor's builds can't be told from those of commits, and stay nobody's.
func identifyBuilders(d *Data, users usersBeforeIDs) {
	for _, tag := range d.Each("project-image-tags") {
		name := tag.Text("by")
		if name == "" || tag.Bool("restricted") || tag.Text("user_id") != "" {
			continue
		}
		if id := users.idOf(name, timeIn(tag, "at")); isAdminUser(d, name, id) {
			tag["user_id"] = id
		}
	}
}

// tagComposeImages gives projects the tags for the Compose services that were deployed before 0.2.0, so that these get the same images
// after 'down' and 'up'. If services disagree, the one with the most volumes wins: its data depends on the version.
func tagComposeImages(d *Data) {
	var services []Object
	for _, a := range d.Each("apps") {
		services = append(services, a)
	}
	for name := range d.Each("tasks") {
		if a := d.Get("tasks", name).Object("spec"); a.Text("set") != "" {
			a["name"] = name
			services = append(services, a)
		}
	}

	volumes := func(a Object) int { return len(a.Objects("volumes")) + len(textsIn(a, "image_volumes")) }
	slices.SortStableFunc(services, func(a, b Object) int { return cmp.Compare(volumes(b), volumes(a)) })

	for _, a := range services {
		isFromCompose := a.Bool("compose") || a.Text("applied_from") != ""
		name, repo := cachedImageNames(a.Text("image"))
		project := projectOfName(a.Text("name"))
		key := project + " " + name
		if _, hasTag := d.Rows["project-image-tags/"+key]; isFromCompose && name != "" && a.Text("digest") != "" && !hasTag {
			d.Put("project-image-tags", key, Object{"project": project, "name": name, "repo": repo, "digest": a.Text("digest")})
		}
	}
}

// cachedImageNames returns the name of the tag for an image of another registry, and the repository that caches the image. Both are
// empty for an image of the cluster, and for an invalid name.
func cachedImageNames(image string) (tag, repo string) {
	named, err := reference.ParseDockerRef(image)
	if err != nil || strings.HasPrefix(image, "cluster/") || reference.Domain(named) == "cluster.invalid" {
		return "", ""
	}

	// Images of Docker Hub have short names, unless those would look like the names of another registry.
	host, path := reference.Domain(named), reference.Path(named)
	short := strings.TrimPrefix(path, "library/")
	first, _, hasSlash := strings.Cut(short, "/")
	looksForeign := hasSlash && (first == "cluster" || first == "localhost" || strings.Contains(first, "."))
	tag = named.String()
	if host == "docker.io" && !looksForeign {
		tag = short + strings.TrimPrefix(tag, named.Name())
	}
	return tag, strings.Replace(strings.ToLower(host), ":", "_", 1) + "/" + path
}
