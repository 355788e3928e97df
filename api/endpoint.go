package api

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

// Prefix begins the path of every endpoint.
const Prefix = "/api/v1"

// An Operation declares an endpoint. The server's route, checks and audit event, the client's call and the entry in
// openapi.yaml are all derived from this declaration. An Operation must not be modified after package initialization.
type Operation struct {
	Role     Role
	Scope    Scope
	OwnCheck string // why the handler checks projects itself; if empty, ByHandler refuses everybody
	Deploys  bool   // open to deploys on the brain; never set if the endpoint deletes a volume or gives out a credential
	Previews bool   // the path names previews or their parent, and is open to a token that only has those; see app.Principal.ForPreviews
	Audit    Audit

	// Params lists the accepted parameters. Other query parameters never reach the handler, and cause a request that
	// changes something to be refused.
	Params   []Param
	Consumes string // the media type of the request; empty: JSON
	Produces string // the media type of the response; empty: JSON
	Status   int    // of a success; 0: 200, or 204 without a body

	Summary string // the first sentence is the summary, and the rest is the description
	Returns string // describes the response

	// The functions declare and dryRunOf set the rest.
	Tag, ID         string       // the ID is a function name in generated clients, and must not change
	Method, Pattern string       // such as /api/v1/apps/:name
	In, Out         reflect.Type // the types of the JSON bodies, or of each value in a stream; nil: no body
	DryRunOut       reflect.Type // nil: there is no dry run
}

// Media types.
const (
	JSON             = "application/json"
	JSONLines        = "application/x-ndjson"
	ServerSentEvents = "text/event-stream"
	Binary           = "application/octet-stream"
)

// A Role says who may use an endpoint. With the zero value, nobody may.
type Role string

// Roles. Editors have all the rights of viewers, and admins have all the rights of editors.
const (
	Anyone          Role = "public"
	Viewers         Role = "viewer"
	Editors         Role = "editor"
	Admins          Role = "admin"
	AdminsOrOwnCell Role = "admin-or-cell"
	OwnCell         Role = "cell" // the cell :id, identified by certificate
	JoinTokens      Role = "join"
)

// An Audit says how the requests to an endpoint become events. GET requests and dry runs never do.
type Audit int

// Unless an endpoint is Unaudited, a failed request also produces an event, because the handler may have done part of
// the work.
const (
	AuditRequest Audit = iota // the server emits an event with the method and the path
	OwnEvent                  // the code that makes the change emits a more specific event
	Unaudited                 // the request changes nothing, or is a cell's routine traffic
)

// A Param is a query parameter or a header.
type Param struct {
	In   string // InQuery, InHeader or InResponse
	Name string
	Type reflect.Type
	Text string

	Since app.PeerProtocol // a change with this query parameter needs such a brain; 0: any that is supported
}

// The places of a Param.
const (
	InQuery    = "query"
	InHeader   = "header"
	InResponse = "response" // a header of the response
)

func param[T any](in, name, text string) Param {
	return Param{In: in, Name: name, Type: reflect.TypeFor[T](), Text: text}
}

// since sets p.Since.
func (p Param) since(protocol app.PeerProtocol) Param {
	p.Since = protocol
	return p
}

// Param returns the declaration of a query parameter or header.
func (o *Operation) Param(in, name string) (Param, bool) {
	for _, p := range o.Params {
		if p.In == in && p.Name == name {
			return p, true
		}
	}
	return Param{}, false
}

// Route returns the method and the pattern, such as "GET /api/v1/apps/:name".
func (o *Operation) Route() string { return o.Method + " " + o.Pattern }

// None is the input or output type of an endpoint that has no JSON body. The value is always nil.
type None *struct{}

// An Endpoint is an Operation with the types of the request and response bodies.
type Endpoint[In, Out any] struct {
	Target
	Subjects func(In) Subjects                 // returns the objects named in the body; nil if the body names nothing in a project
	Filter   func(app.Principal, Out) Out      // reduces the response for a user who is limited to projects; nil: no filter
	Narrow   func(project string, out Out) Out // reduces it to the project that the query names; nil: it can't name one
}

// A Target is an Operation with parameter values.
type Target struct {
	*Operation
	DryRun bool
	Since  app.PeerProtocol // the request needs such a brain; 0: any that is supported

	args  []string
	query url.Values
}

var operations []*Operation

// Operations returns the declarations of all endpoints.
func Operations() []*Operation { return slices.Clone(operations) }

// declare adds an endpoint to the API. name is "TAG.ID", and route is "METHOD PATH" without Prefix.
func declare[In, Out any](name, route string, o Operation) Endpoint[In, Out] {
	return Endpoint[In, Out]{Target: register(name, route, o, reflect.TypeFor[In](), reflect.TypeFor[Out]())}
}

func register(name, route string, o Operation, in, out reflect.Type) Target {
	o.Tag, o.ID, _ = strings.Cut(name, ".")
	method, path, _ := strings.Cut(route, " ")
	o.Method = method
	o.Pattern = Prefix + path

	if in != reflect.TypeFor[None]() {
		o.In = in
		o.Consumes = JSON
	}
	if out != reflect.TypeFor[None]() {
		o.Out = out
		o.Produces = cmp.Or(o.Produces, JSON)
	}
	if o.Produces == "" {
		o.Status = cmp.Or(o.Status, http.StatusNoContent)
	}
	o.Status = cmp.Or(o.Status, http.StatusOK)

	operations = append(operations, &o)
	return Target{Operation: &o}
}

// dryRunOf declares that e takes dry_run=true. Such a request has the checks of e, but its own handler, which returns a Plan.
func dryRunOf[Plan, In, Out any](e Endpoint[In, Out]) Endpoint[In, Plan] {
	e.DryRunOut = reflect.TypeFor[Plan]()
	e.Params = append(slices.Clip(e.Params), dryRunParam)
	e.DryRun = true
	return Endpoint[In, Plan]{Target: e.With(dryRunParam.Name, true).Target, Subjects: e.Subjects}
}

// Needing returns e for a request that needs at least a protocol. New fields in a body don't count: an older brain calls them malformed.
func (e Endpoint[In, Out]) Needing(protocol app.PeerProtocol) Endpoint[In, Out] {
	e.Since = max(e.Since, protocol)
	return e
}

// naming sets e.Subjects.
func (e Endpoint[In, Out]) naming(subjects func(In) Subjects) Endpoint[In, Out] {
	e.Subjects = subjects
	return e
}

// filtered sets e.Filter, which must not modify its argument.
func (e Endpoint[In, Out]) filtered(filter func(app.Principal, Out) Out) Endpoint[In, Out] {
	e.Filter = filter
	return e
}

// perProject is filtered for a list that a caller can also limit to one project, with the query parameter project.
func (e Endpoint[In, Out]) perProject(filter func(app.Principal, Out) Out) Endpoint[In, Out] {
	e.Params = append(slices.Clip(e.Params), param[string](InQuery, "project", "Only what belongs to this project, without its forks."))
	e.Narrow = func(project string, out Out) Out { return filter(app.ProjectPrincipal(project), out) }
	return e.filtered(filter)
}

// At returns e with the given values for the path parameters, in order.
func (e Endpoint[In, Out]) At(args ...string) Endpoint[In, Out] {
	e.args = args
	return e
}

// With returns e with a query parameter added, unless value is false. A []string repeats the parameter. With panics if
// e doesn't declare the parameter.
func (e Endpoint[In, Out]) With(name string, value any) Endpoint[In, Out] {
	e.query = e.queryWith(name, value)
	if len(e.query[name]) == 0 {
		return e
	}

	p, _ := e.Param(InQuery, name)
	return e.Needing(p.Since)
}

func (t Target) queryWith(name string, value any) url.Values {
	if _, declared := t.Param(InQuery, name); !declared {
		panic(t.Route() + " has no query parameter " + name)
	}

	query := url.Values{}
	maps.Copy(query, t.query)
	if list, isList := value.([]string); isList {
		query[name] = list
	} else if value != false {
		query.Set(name, fmt.Sprint(value))
	}
	return query
}

// URI returns the escaped path and query of a request. URI panics if the number of values doesn't match the number of
// path parameters.
func (t Target) URI() string {
	if len(t.args) != strings.Count(t.Pattern, ":") {
		panic(fmt.Sprintf("%s got %d values for its path", t.Route(), len(t.args)))
	}

	parts, args := strings.Split(t.Pattern, "/"), t.args
	for i, part := range parts {
		if strings.HasPrefix(part, ":") {
			parts[i] = url.PathEscape(args[0])
			args = args[1:]
		}
	}
	return strings.TrimSuffix(strings.Join(parts, "/")+"?"+t.query.Encode(), "?")
}

// ParseQuery returns the declared parameters of a query, with booleans as "true" or "false". Undeclared parameters are
// dropped from a GET request. In any other request, undeclared or ambiguous parameters are an app.ErrInvalid, because
// the caller may be relying on a parameter to limit a change.
func (o *Operation) ParseQuery(raw string) (url.Values, error) {
	strict := o.Method != http.MethodGet
	query, err := url.ParseQuery(raw)
	if err != nil && strict {
		return nil, app.Invalid("the query is malformed, so nothing was changed: use NAME=VALUE, separated by &")
	}

	for name, values := range query {
		p, declared := o.Param(InQuery, name)
		switch {
		case !declared && strict:
			return nil, app.Invalid("%s has no query parameter %.40q, so nothing was changed: %s lists the parameters",
				o.Route(), name, GetOpenAPI.Pattern)
		case !declared:
			delete(query, name)
		case strict && len(values) > 1 && p.Type.Kind() != reflect.Slice:
			return nil, app.Invalid("the query parameter %s is repeated, so nothing was changed: send it once", name)
		case p.Type.Kind() == reflect.Bool:
			value, err := strconv.ParseBool(values[0])
			if err != nil {
				return nil, app.Invalid("invalid query parameter %s=%.40q: use true or false", name, values[0])
			}
			query.Set(name, strconv.FormatBool(value))
		}
	}

	return query, nil
}
