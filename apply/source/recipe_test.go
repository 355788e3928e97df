package source

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRecipeOf(t *testing.T) {
	for files, want := range map[string]Recipe{
		"README.md":                 "",
		"index.html":                StaticSite,
		"index.html package.json":   FromBuildpacks,
		"index.html Procfile":       FromBuildpacks,
		"package.json Dockerfile":   FromDockerfile,
		"index.html app.js app.css": StaticSite,
	} {
		dir := t.TempDir()
		for name := range strings.FieldsSeq(files) {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := RecipeOf(dir); got != want {
			t.Errorf("%s: got %q, want %q", files, got, want)
		}
	}
}

var dockerfiles = map[string]string{
	"FROM a\n# ARG A\nRUN echo ARG B":      "{[] [] [] }",
	"ARG B=1\nFROM a\n  arg A\nARG B":      "{[A B] [] [] }",
	"ARG A \\\r\n  B=x\r\nENV C=1":         "{[A B] [] [] }",
	`ARG A="no HTTP_PROXY here" B='x y' C`: "{[A B C] [] [] }",
	"ARG *":                                "{[] [] [] }",

	"FROM a\nEXPOSE 80\nFROM b\nexpose 3000/tcp 53/udp $PORT 1-9\nEXPOSE 443 3000": "{[] [] [443 3000] }",

	"CMD /a\nFROM b":                            "{[] [] [] }",
	"FROM a\nCMD exec /bin/a -b":                "{[] [] [] /bin/a}",
	"ENTRYPOINT [ \"./a\", \\\n \"b\" ]\nCMD c": "{[] [] [] ./a}",
	"ENTRYPOINT []\nCMD [\"c\"]":                "{[] [] [] c}",

	"RUN --mount=type=cache,target=/c \\\n# why\n  --mount=type=secret,id=npmrc,target=/.npmrc npm ci": "{[] [npmrc] [] }",
	"RUN --mount=target=/run/TOKEN,type=secret a\nRUN echo --mount=type=secret,id=text":                "{[] [TOKEN] [] }",
}

func TestParseDockerfile(t *testing.T) {
	for text, want := range dockerfiles {
		if got := fmt.Sprint(parseDockerfile(text)); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzParseDockerfile(f *testing.F) {
	for text := range dockerfiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, port := range parseDockerfile(text).Ports {
			if port < 1 || port > 65535 {
				t.Errorf("%q has the port %d", text, port)
			}
		}
	})
}
