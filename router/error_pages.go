package router

import (
	"errors"
	"fmt"
	"html"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// maxErrorPageSize is the maximum size of an error page in bytes.
const maxErrorPageSize = 256 << 10

// ErrorPages are HTML pages that browsers get for errors of the router, instead of plain text. The pages are immutable.
type ErrorPages struct {
	byCode   map[int]string
	byClass  [6]string
	fallback string
}

// ReadErrorPages reads error pages from a directory: files such as 503.html for a single status, 4xx.html and 5xx.html
// for a class, and error.html for all others. The placeholders {status}, {reason}, {cause} and {request_id} are
// replaced in each page. An error says which pages are missing in the result.
func ReadErrorPages(directory string) (*ErrorPages, error) {
	found := map[string]string{}
	entries, err := os.ReadDir(directory)
	if err != nil {
		return nil, fmt.Errorf("error pages: %w", err)
	}

	var errs []error
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".html")
		if !ok {
			continue
		}

		text, err := readErrorPage(filepath.Join(directory, e.Name()))
		if err != nil {
			errs = append(errs, fmt.Errorf("error pages: %w", err))
			continue
		}
		found[name] = text
	}

	return newErrorPages(found), errors.Join(errs...)
}

// newErrorPages returns the error pages for a map with keys such as "503",
// "4xx", "5xx" and "error". Other keys are ignored. It returns nil if there are
// no pages.
func newErrorPages(pages map[string]string) *ErrorPages {
	if len(pages) == 0 {
		return nil
	}

	p := &ErrorPages{byCode: map[int]string{}, fallback: pages["error"]}
	p.byClass[4], p.byClass[5] = pages["4xx"], pages["5xx"]
	for name, text := range pages {
		if code, err := strconv.Atoi(name); err == nil {
			p.byCode[code] = text
		}
	}
	return p
}

func readErrorPage(path string) (string, error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > maxErrorPageSize {
		err = &fs.PathError{Op: "read", Path: path, Err: errors.New("the file is larger than 256 KiB")}
	}
	if err != nil {
		return "", err
	}
	b, err := os.ReadFile(path)
	return string(b), err
}

// SetErrorPage sets the error page of a response: the route's page, or else the page configured for the router. No page
// is set if the client doesn't accept HTML.
func (req *Request) SetErrorPage(errResp *ErrorResponse, accept []string, id string) {
	if errResp.Cause != "" {
		errResp.html = req.Router.errorPage(req.route, errResp, accept, id)
	}
}

func (r *Router) errorPage(route *Route, errResp *ErrorResponse, accept []string, id string) string {
	own := route != nil && route.Policy != nil && route.Policy.errorPages != nil
	if (!own && r.ErrorPages == nil) || !strings.Contains(strings.Join(accept, ","), "text/html") {
		return ""
	}
	if own {
		if page := route.Policy.errorPages.render(errResp, id); page != "" {
			return page
		}
	}
	return r.ErrorPages.render(errResp, id)
}

// render returns the page for a response, or "".
func (p *ErrorPages) render(errResp *ErrorResponse, id string) string {
	if p == nil {
		return ""
	}

	page := p.byCode[errResp.Status]
	if page == "" && errResp.Status < 600 {
		page = p.byClass[errResp.Status/100]
	}
	if page == "" {
		page = p.fallback
	}

	status := strconv.Itoa(errResp.Status) + " " + http.StatusText(errResp.Status)
	return strings.NewReplacer("{status}", status, "{reason}", html.EscapeString(errResp.Message), "{cause}", errResp.Cause,
		"{request_id}", html.EscapeString(id)).Replace(page)
}
