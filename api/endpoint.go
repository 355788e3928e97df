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

// An Operation is the declaration of an endpoint. The server's route, its checks and its audit event, the client's call and the entry
// in openapi.yaml all follow from it. Nothing may modify it after the package is initialized.
type Operation struct {
	Role     Role
	Scope    Scope
	OwnCheck string // why the handler checks projects itself; ByHandler refuses everybody without it
	Deploys  bool   // a deploy on the brain may use it; never for what deletes a volume or gives out a credential
	Audit    Audit

	Params   []Param // other query parameters never reach the handler, and a request that changes something is refused for them
	Consumes string  // the media type of the request; empty: JSON
	Produces string  // the media type of the response; empty: JSON
	Status   int     // of a success; 0: 200, or 204 without a body

	Summary string // after its first ". " follows the description
	Returns string // describes the response

	// The functions declare and dryRunOf set the rest.
	Tag, ID         string       // generated clients use the ID as a function name, so don't change it
	Method, Pattern string       // such as /api/v1/apps/:name
	In, Out         reflect.Type // of the JSON bodies, or of each value of a stream; nil: none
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

// Editors can do what viewers can, and admins what editors can.
const (
	Anyone          Role = "public"
	Viewers         Role = "viewer"
	Editors         Role = "editor"
	Admins          Role = "admin"
	AdminsOrOwnCell Role = "admin-or-cell"
	OwnCell         Role = "cell" // the cell :id, by its certificate
	JoinTokens      Role = "join"
)

// An Audit says how the requests to an endpoint become events. GET requests and dry runs never do.
type Audit int

// Unless an endpoint is Unaudited, a request whose handler fails is an event too, because it may have done a part of its work.
const (
	AuditRequest Audit = iota // the server emits an event with the method and the path
	OwnEvent                  // the code that makes the change emits a more specific one
	Unaudited                 // it changes nothing, or is a cell's routine traffic
)

// A Param is a query parameter or a header.
type Param struct {
	In   string // InQuery, InHeader or InResponse
	Name string
	Type reflect.Type
	Text string
}

// The places of a Param.
const (
	InQuery    = "query"
	InHeader   = "header"
	InResponse = "response" // a header of the response
)

func param[T any](in, name, text string) Param { return Param{in, name, reflect.TypeFor[T](), text} }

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

// None is the input or output of an endpoint that has no JSON body. Its value is nil.
type None *struct{}

// An Endpoint is an Operation with the types of its bodies.
type Endpoint[In, Out any] struct {
	Target
	Subjects func(In) Subjects            // what the request's body names; nil: nothing of a project
	Filter   func(app.Principal, Out) Out // what a user who is limited to projects sees of the response; nil: all of it
}

// A Target is an Operation with values for its parameters.
type Target struct {
	*Operation
	DryRun bool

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
	o.Method, o.Pattern = method, Prefix+path

	if in != reflect.TypeFor[None]() {
		o.In, o.Consumes = in, JSON
	}
	if out != reflect.TypeFor[None]() {
		o.Out, o.Produces = out, cmp.Or(o.Produces, JSON)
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

// At returns e with values for the parameters in its path, in their order.
func (e Endpoint[In, Out]) At(args ...string) Endpoint[In, Out] {
	e.args = args
	return e
}

// With returns e with a query parameter, unless value is false. A []string repeats the parameter. It panics unless e declares it.
func (e Endpoint[In, Out]) With(name string, value any) Endpoint[In, Out] {
	e.query = e.queryWith(name, value)
	return e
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

// URI returns the escaped path and query of a request. It panics unless each parameter in the path has one value.
func (t Target) URI() string {
	if len(t.args) != strings.Count(t.Pattern, ":") {
		panic(fmt.Sprintf("%s got %d values for its path", t.Route(), len(t.args)))
	}

	parts, args := strings.Split(t.Pattern, "/"), t.args
	for i, part := range parts {
		if strings.HasPrefix(part, ":") {
			parts[i], args = url.PathEscape(args[0]), args[1:]
		}
	}
	return strings.TrimSuffix(strings.Join(parts, "/")+"?"+t.query.Encode(), "?")
}

// ParseQuery returns the declared parameters of a query, with booleans as "true" or "false". It leaves out others in a GET request.
// In any other request they are an app.ErrInvalid, as is everything ambiguous, because the caller may rely on them to limit a change.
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
