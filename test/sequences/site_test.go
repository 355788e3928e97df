package sequences

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"lattice/app"
)

// siteProject returns the name of a project beside the run's own. Like a fork's, it ends in the run's project.
func (r *run) siteProject() string { return "site-" + r.source.project }

// deploySite publishes a new page in a static site, and then tries to publish a version without a start page. The site stays, and has
// to outlast the later steps.
func (r *run) deploySite(way string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if r.site == nil {
		r.site = r.repo.Beside("site")
		r.note("git init -b main ../site")
		must(r.t, r.sh(`cd ../site; git config user.name Ann; git config user.email ann@example.com
echo draft.html >.gitignore; echo '/old / 301' >_redirects; touch draft.html server.key`))
	}

	page := fmt.Sprintf("page%d.html", r.nextNumber())
	must(r.t, r.sh("cd ../site; rm -f page*.html; echo start >index.html; echo new >%s", page))
	if err := r.sendSite(way); err != nil {
		return mustSucceed(err)
	}
	r.sitePage = page

	must(r.t, r.sh("cd ../site; rm index.html %s; echo other >page.html; echo '[build]' >netlify.toml", page))
	if err := r.sendSite(way); !errors.Is(err, errRefused) {
		return violated(wrongRelease, "a site without a start page was deployed: %v", err)
	}
	return nil
}

func (r *run) sendSite(way string) error {
	project := r.siteProject()
	must(r.t, r.sh("cd ../site; git add --all; git commit -q -m Pages"))
	switch way {
	case "push":
		return r.sh("cd ../site; git push -q ssh://git@127.0.0.1:2222/%s main", project)
	case "deploy":
		return r.sh("cd ../site; ltc deploy --name %s --project %[1]s", project)
	}

	must(r.t, r.sh("cd ../site; git branch -f live"))
	if _, err := r.api.Repository(r.ctx, project); err == nil {
		return r.sh("ltc repository sync %s", project)
	}
	return r.sh("ltc apply --git %s --branch live --project %s --ca ../git.pem --token-file ../git.token --force", r.site.URL, project)
}

// checkSite requires that the site, if there is one, serves its last good version, and nothing else of its directory.
func (r *run) checkSite() error {
	if r.sitePage == "" {
		return nil
	}

	site, err := r.api.App(r.ctx, app.JoinName(r.siteProject(), r.siteProject()))
	if err != nil || len(site.URLs) == 0 {
		return violated(wrongRelease, "the site is gone: %v", err)
	}
	host := strings.TrimPrefix(site.URLs[0], "http://")

	// The brain and the routers may still be recovering from the step, and then answer with an error of their own.
	statusOf := func(path string) (status int, err error) {
		err = r.await("the site answers", func() bool {
			resp := r.request(r.visitor, "", host+path)
			if resp != nil {
				status = resp.StatusCode
			}
			return resp != nil && status < http.StatusInternalServerError
		})
		return status, err
	}

	for path, want := range map[string]int{
		"/": http.StatusOK, "/" + r.sitePage: http.StatusOK, "/old": http.StatusMovedPermanently,
		"/page.html": http.StatusNotFound, "/draft.html": http.StatusNotFound, "/server.key": http.StatusNotFound,
	} {
		got, err := statusOf(path)
		if err != nil {
			return err
		}
		if got != want {
			return violated(wrongRelease, "the site answers %s with %d, want %d", path, got, want)
		}
	}
	return nil
}
