package clustertest_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"lattice/test/clustertest"
)

// An apiTour sends requests to a real brain, and validates them and their responses against the OpenAPI document that
// the brain serves.
type apiTour struct {
	t         *testing.T
	c         *clustertest.Cluster
	admin     caller
	doc       *openapi3.T
	succeeded map[string]bool // by operation ID
}

// schemaStart matches the beginning of a schema's properties in the document.
var schemaStart = regexp.MustCompile(`(?m)^( +)properties:$`)

func newAPITour(t *testing.T, c *clustertest.Cluster) *apiTour {
	status, text := caller{c.ClientWithToken(""), ""}.send(t, c, http.MethodGet, "/api/v1/openapi.yaml", "")
	if status != http.StatusOK || text != string(must(os.ReadFile("../../api/openapi.yaml"))(t)) {
		t.Fatalf("the brain doesn't serve api/openapi.yaml: got %d %.200s", status, text)
	}
	// Clients must accept new fields, but this test must not.
	text = schemaStart.ReplaceAllString(text, "${1}additionalProperties: false\n$0")
	doc := must(openapi3.NewLoader().LoadFromData([]byte(text)))(t)
	must(0, doc.Validate(t.Context()))(t)
	return &apiTour{t: t, c: c, admin: caller{c.Client, c.Ready.Token}, doc: doc, succeeded: map[string]bool{}}
}

// find returns the documented operation for a request, and the values of its path parameters.
func (a *apiTour) find(req *http.Request) (*routers.Route, map[string]string) {
	have := strings.Split(strings.TrimPrefix(req.URL.Path, "/api/v1"), "/")
	for path, item := range a.doc.Paths.Map() {
		values := map[string]string{}
		if op := item.GetOperation(req.Method); op != nil && slices.EqualFunc(strings.Split(path, "/"), have, func(want, have string) bool {
			values[strings.Trim(want, "{}")] = have
			return want == have || strings.HasPrefix(want, "{")
		}) {
			return &routers.Route{Spec: a.doc, Path: path, PathItem: item, Method: req.Method, Operation: op}, values
		}
	}

	a.t.Fatalf("%s %s isn't in the document", req.Method, req.URL.Path)
	return nil, nil
}

// do sends "METHOD PATH [BODY]" as an admin, and wants it to succeed.
func (a *apiTour) do(request string, header ...string) []byte {
	a.t.Helper()
	return a.as(a.admin, 0, request, header...)
}

// as sends a request and returns the response's body, or the last value that it has read from a stream. want is the
// status of an error, or 0 for success.
func (a *apiTour) as(who caller, want int, request string, header ...string) []byte {
	t := a.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	parts := append(strings.SplitN(request, " ", 3), "")
	req := must(http.NewRequestWithContext(ctx, parts[0], a.c.Ready.API+"/api/v1"+parts[1], strings.NewReader(parts[2])))(t)
	req.Header.Set("Content-Type", "application/json")
	if who.token != "" {
		req.Header.Set("Authorization", "Bearer "+who.token)
	}

	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	route, values := a.find(req)
	in := &openapi3filter.RequestValidationInput{Request: req, Route: route, PathParams: values, Options: &openapi3filter.Options{
		AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, RejectWhenRequestBodyNotSpecified: true, SkipSettingDefaults: true,
	}}
	if want == 0 {
		if err := openapi3filter.ValidateRequest(ctx, in); err != nil {
			t.Errorf("%s: the document doesn't allow the request: %v", request, err)
		}
		for name := range req.URL.Query() {
			if route.Operation.Parameters.GetByInAndName("query", name) == nil {
				t.Errorf("%s: the document lacks the query parameter %s", request, name)
			}
		}
		defer a.watchAudit(who, req, route.Operation.OperationID)()
	}

	resp := must(who.Transport().RoundTrip(req))(t)
	defer resp.Body.Close()

	body := a.validate(request, in, resp)
	if resp.StatusCode != want && (want != 0 || resp.StatusCode >= 300) {
		t.Fatalf("%s: got %d %s", request, resp.StatusCode, body)
	}

	a.succeeded[route.Operation.OperationID] = a.succeeded[route.Operation.OperationID] || want == 0
	return body
}

func (a *apiTour) validate(request string, in *openapi3filter.RequestValidationInput, resp *http.Response) (body []byte) {
	t := a.t
	t.Helper()
	documented := in.Route.Operation.Responses.Status(resp.StatusCode)
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	switch {
	case documented == nil:
		t.Fatalf("%s: the document lacks the status %d: %s", request, resp.StatusCode, must(io.ReadAll(resp.Body))(t))
	case kind == "" && len(documented.Value.Content) == 0:
		return nil
	case documented.Value.Content[kind] == nil:
		t.Fatalf("%s: the document lacks the content type %q", request, kind)
	case kind == "application/x-ndjson" || kind == "text/event-stream":
		endless := in.Request.Method == http.MethodGet && in.Request.URL.Query().Get("lines") == ""
		endless = endless || in.Route.Operation.OperationID == "reserveRelease"
		return a.validateStream(request, documented.Value.Content[kind].Schema.Value, resp.Body, endless)
	case kind == "application/json":
		body = must(io.ReadAll(resp.Body))(t)
	}

	out := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: resp.StatusCode, Header: resp.Header,
		Options: &openapi3filter.Options{ExcludeResponseBody: body == nil}}
	if err := openapi3filter.ValidateResponse(t.Context(), out.SetBodyBytes(body)); err != nil {
		t.Errorf("%s: %v\n%s", request, err, body)
	}
	return body
}

// validateStream validates each value of a stream, and returns the last one. If the stream is endless, it only reads the
// current state.
func (a *apiTour) validateStream(request string, schema *openapi3.Schema, r io.Reader, endless bool) (last []byte) {
	a.t.Helper()
	for lines := bufio.NewScanner(r); lines.Scan(); {
		line := bytes.TrimPrefix(lines.Bytes(), []byte("data: "))
		if len(line) == 0 || bytes.HasPrefix(line, []byte("id: ")) {
			continue
		}

		var v any
		must(0, json.Unmarshal(line, &v))(a.t)
		if err := schema.VisitJSON(v); err != nil {
			a.t.Errorf("%s: %v\n%s", request, err, line)
		}

		last = bytes.Clone(line)
		if endless && (request != "GET /live" || bytes.Contains(line, []byte(`"complete":true`))) {
			break
		}
	}
	if last == nil {
		a.t.Errorf("%s: the stream is empty", request)
	}
	return last
}

func decoded[T any](t *testing.T, body []byte) (v T) {
	t.Helper()
	must(0, json.Unmarshal(body, &v))(t)
	return v
}

func encoded(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

var upgrade = []string{
	"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "MDEyMzQ1Njc4OWFiY2RlZg==",
}
