package registry

import (
	"path"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
)

// Whatever another brain lists, it stays below the directory of its repository, and comes back from its path.
func FuzzLinks(f *testing.F) {
	dgst := digest.FromString("").String()
	for _, seed := range [][3]string{
		{"web", "1", dgst}, {"a/tags/current", "_manifests", dgst}, {"../x", "1", dgst}, {"web", "..", dgst}, {"web", "a/b", dgst},
		{"web", "1", "sha256:../x"}, {"a:b", "c", dgst},
	} {
		f.Add(seed[0], seed[1], seed[2])
	}

	f.Fuzz(func(t *testing.T, repo, tag, dgst string) {
		image := link{repo: repo, digest: digest.Digest(dgst)}
		tagged := link{repo: repo, tag: tag}
		set := imageSet{map[string]imageRecord{image.key(): {}}, map[string]digest.Digest{tagged.key(): image.digest}}
		if set.validate() != nil || isCache(repo) {
			return
		}

		for _, l := range []link{image, tagged} {
			for _, name := range []string{l.path(), l.root()} {
				if got, ok := catalogLink(name); !ok || got != l || !strings.HasPrefix(name, path.Join(distributionRoot, "repositories")+"/") {
					t.Errorf("%+v has the path %q, which is %+v, %v", l, name, got, ok)
				}
			}
		}
	})
}
