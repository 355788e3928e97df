package server

import (
	"cmp"
	"encoding"
	"encoding/json"
	"go/constant"
	"go/types"
	"maps"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/app/wire"
)

// fixedSchemas are for types whose JSON doesn't follow from their definition.
var fixedSchemas = map[reflect.Type]object{
	reflect.TypeFor[time.Time]():       {"type", "string", "format", "date-time"},
	reflect.TypeFor[[]byte]():          {"type", "string", "contentEncoding", "base64"},
	reflect.TypeFor[json.RawMessage](): {},
	reflect.TypeFor[netip.Addr]():      {"type", "string", "examples", []string{"10.0.0.7"}},
	reflect.TypeFor[netip.AddrPort]():  {"type", "string", "examples", []string{"10.0.0.7:8080"}},
	reflect.TypeFor[netip.Prefix]():    {"type", "string", "examples", []string{"10.0.0.0/24"}},
	reflect.TypeFor[app.Duration]():    {"type", "string", "examples", []string{"1m30s"}},
	reflect.TypeFor[app.EgressRule]():  {"type", "string", "examples", []string{"public:443/tcp", "10.1.0.0/16"}},
	reflect.TypeFor[wire.UsageList]():  {"type", "string", "contentEncoding", "base64"},
}

// openEnums can have values for which there is no constant.
var openEnums = []string{"Cause", "RestartPolicy", "Transport"}

// commonFields describes fields without a comment, by their JSON names.
var commonFields = map[string]string{
	"name": "The name.", "id": "The unique ID.", "app": "The app's name.", "cell": "The cell's ID.",
	"index": "The instance's index, from 0.", "revision": "The app's revision.", "version": "The version of Lattice.",
	"domain": "The cluster's domain.", "port": "The port number.",
	"at": "When it happened.", "created_at": "When it was created.", "changed_at": "When it was last changed.",
	"started_at": "When it started.", "ended_at": "When it ended.", "expires_at": "When it expires.",
	"failed": "Whether it has failed.", "reason": "The reason, in words.", "exit_code": "The exit code of the process, if it has exited.",
	"memory_mb": "The memory limit in MiB.", "disk_mb": "The disk limit in MiB.", "instances": "The instances.",
	"endpoint": "The address and port of the WireGuard tunnel.",
}

// schemas turns Go types into JSON schemas, as encoding/json encodes them.
type schemas struct {
	t         *testing.T
	source    *source
	named     map[string]reflect.Type
	inRequest map[reflect.Type]bool
	reported  map[string]bool // fields without a comment
}

func newSchemas(t *testing.T, src *source) *schemas {
	s := &schemas{t: t, source: src, named: map[string]reflect.Type{}, inRequest: map[reflect.Type]bool{}, reported: map[string]bool{}}
	s.markRequest(reflect.TypeFor[sessions.Request]())
	return s
}

// markRequest records that requests contain a type.
func (s *schemas) markRequest(t reflect.Type) {
	if s.inRequest[t] {
		return
	}

	s.inRequest[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.markRequest(t.Elem())
	case reflect.Struct:
		for _, f := range jsonFields(t) {
			s.markRequest(f.Type)
		}
	}
}

// of returns the schema of a type, which is a reference if the type has a name.
func (s *schemas) of(t reflect.Type) object {
	if fixed, found := fixedSchemas[t]; found {
		return fixed
	}

	p := reflect.PointerTo(t)
	if p.Implements(reflect.TypeFor[encoding.TextMarshaler]()) || p.Implements(reflect.TypeFor[json.Marshaler]()) {
		s.t.Errorf("%v has its own encoding: add it to fixedSchemas", t)
	}
	if !strings.HasPrefix(t.PkgPath(), "lattice/") {
		return s.structure(t)
	}

	switch other := s.named[schemaName(t)]; other {
	case nil:
		s.named[schemaName(t)] = t
		s.structure(t) // finds the types that it contains
	case t:
	default:
		s.t.Errorf("%v and %v have the same name: rename one", t, other)
	}
	return object{"$ref", "#/components/schemas/" + schemaName(t)}
}

// sessionSchemas has the names in the API of the types of package sessions, which would be unclear without their package.
var sessionSchemas = map[string]string{
	"Accepted": "SessionAccepted", "Control": "SessionControl", "End": "SessionEnd", "Kind": "SessionKind",
	"Opened": "SessionOpened", "Pending": "PendingSession", "Request": "SessionRequest",
}

func schemaName(t reflect.Type) string { return publicName(t.Name(), t) }

// publicName returns what the API calls a name, such as TYPE or PACKAGE.TYPE.FIELD, that appears in the package of t.
func publicName(name string, t reflect.Type) string {
	name = strings.TrimPrefix(strings.TrimPrefix(name, "app."), "wire.")
	name, qualified := strings.CutPrefix(name, "sessions.")
	if !qualified && t.PkgPath() != "lattice/app/sessions" {
		return name
	}

	typeName, _, _ := strings.Cut(name, ".")
	return cmp.Or(sessionSchemas[typeName], typeName) + name[len(typeName):]
}

// all returns the schemas of all named types that of has seen.
func (s *schemas) all() (all object) {
	for _, name := range slices.Sorted(maps.Keys(s.named)) {
		t := s.named[name]
		text := s.prose(s.source.comments[t.Name()], t, "")
		schema := s.structure(t)
		if values := s.source.constantsOf(t.Name()); t.Kind() == reflect.String && len(values) > 0 {
			text, schema = s.enum(t, values, text+"\n", schema)
		}
		if text == "" {
			s.t.Errorf("%v has no comment, which openapi.yaml needs", t)
		}
		all = append(all, name, append(object{"description", text}, schema...))
	}

	return all
}

// enum adds the constants of a type to its description and schema.
func (s *schemas) enum(t reflect.Type, values []*types.Const, text string, schema object) (string, object) {
	var list []string
	for _, c := range values {
		list = append(list, constant.StringVal(c.Val()))
		text += "\n- " + constantText(c)
		if comment := s.source.comments["const "+c.Name()]; comment != "" && !strings.HasSuffix(comment, ":\n") {
			text += ": " + s.prose(comment, t, c.Name())
		}
	}

	if s.inRequest[t] && !slices.Contains(list, "") {
		list = append(list, "") // the default
	}
	if slices.Contains(openEnums, schemaName(t)) {
		return text, schema
	}
	return text, schema.with("enum", list)
}

func (s *schemas) structure(t reflect.Type) object {
	switch t.Kind() {
	case reflect.Pointer:
		return s.of(t.Elem())
	case reflect.String:
		return object{"type", "string"}
	case reflect.Bool:
		return object{"type", "boolean"}
	case reflect.Float32, reflect.Float64:
		return object{"type", "number", "format", "double"}
	case reflect.Int, reflect.Int32, reflect.Uint8, reflect.Uint16:
		return object{"type", "integer"}
	case reflect.Int64, reflect.Uint32, reflect.Uint64:
		return object{"type", "integer", "format", "int64"}
	case reflect.Slice:
		return object{"type", "array", "items", s.of(t.Elem())}
	case reflect.Array:
		return object{"type", "array", "items", s.of(t.Elem()), "minItems", t.Len(), "maxItems", t.Len()}
	case reflect.Map:
		return object{"type", "object", "additionalProperties", s.of(t.Elem())}
	case reflect.Struct:
		return s.object(t)
	}

	s.t.Errorf("can't describe %v: add it to fixedSchemas", t)
	return nil
}

func (s *schemas) object(t reflect.Type) object {
	var properties object
	required := slices.Clone(requiredInRequests[schemaName(t)])
	for _, f := range jsonFields(t) {
		schema := s.of(f.Type)
		kind := f.Type.Kind()
		if !f.omitted && !slices.Contains(required, f.name) && (kind == reflect.Slice || kind == reflect.Map || kind == reflect.Pointer) {
			schema = nullable(schema)
		}
		if !f.omitted && !s.inRequest[t] {
			required = append(required, f.name)
		}
		if text := s.describe(t, f); text != "" {
			schema = append(object{"description", text}, schema...)
		} else if schema.get("$ref") == nil && !s.reported[f.owner.Name()+"."+f.Name] {
			s.reported[f.owner.Name()+"."+f.Name] = true
			s.t.Errorf("%v.%s has no comment, which openapi.yaml needs", f.owner, f.Name)
		}
		properties = append(properties, f.name, schema)
	}

	o := object{"type", "object"}
	if required != nil {
		o = o.with("required", required)
	}

	for _, name := range required {
		if properties.get(name) == nil {
			s.t.Errorf("%v has no field %q: remove it from requiredInRequests", t, name)
		}
	}
	return o.with("properties", properties)
}

// describe returns the description of a field of t; empty if it has none.
func (s *schemas) describe(t reflect.Type, f jsonField) string {
	text := cmp.Or(s.prose(s.source.comments[f.owner.Name()+"."+f.Name], t, f.Name), commonFields[f.name])
	if text == "" && t == reflect.TypeFor[wire.RouteConfig]() {
		return "As in `App`." // from which its fields are copied
	}
	if text == "" && t == reflect.TypeFor[wire.RouteInstance]() {
		return "As in `Instance`."
	}
	return text
}

func nullable(schema object) object {
	if kind, plain := schema.get("type").(string); plain {
		return schema.with("type", []string{kind, "null"})
	}
	return object{"anyOf", []any{schema, object{"type", "null"}}}
}

type jsonField struct {
	reflect.StructField
	name    string       // in JSON
	owner   reflect.Type // the struct that declares it
	omitted bool         // if it is empty
}

// jsonFields returns the fields that encoding/json writes for a struct. Of fields with the same name, the outermost counts.
func jsonFields(t reflect.Type) (all []jsonField) {
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			for _, inner := range jsonFields(f.Type) {
				if !slices.ContainsFunc(all, func(x jsonField) bool { return x.name == inner.name }) {
					all = append(all, inner)
				}
			}
		case f.IsExported() && name != "-":
			if name == "" {
				name = f.Name
			}
			all = slices.DeleteFunc(all, func(x jsonField) bool { return x.name == name })
			all = append(all, jsonField{f, name, t, strings.Contains(options, "omit")})
		}
	}

	return all
}

var (
	goName      = regexp.MustCompile(`\b((?:app|sessions|wire)\.)?[A-Z]\w*(\.[A-Z]\w*)?\b`)
	goReference = regexp.MustCompile(`([,;] see| See) (?:type )?(?:[a-z]+\.)?([A-Z][\w.]*\w)(\.|$)`)
	nilWord     = strings.NewReplacer(" nil:", " omitted:", " Nil:", " Omitted:", " Nil ", " Omitted ")
)

// prose turns a Go comment into a description for people who only see the JSON: fields get their JSON names, constants
// become their values, and references to functions are dropped. The comment belongs to t, or to its field or constant self.
func (s *schemas) prose(comment string, t reflect.Type, self string) string {
	text := goReference.ReplaceAllStringFunc(strings.Join(strings.Fields(comment), " "), func(see string) string {
		if name := goReference.FindStringSubmatch(see)[2]; s.translate(name, t) != name || s.named[name] != nil {
			return see
		}
		return "."
	})
	if text == "" {
		return ""
	}

	text = goName.ReplaceAllStringFunc(text, func(name string) string {
		if name == t.Name() && self == "" {
			return schemaName(t)
		}
		if isAcronym := strings.ToUpper(name) == name; isAcronym && name != self {
			return name
		}
		return s.translate(publicName(name, t), t)
	})
	return strings.TrimRight(nilWord.Replace(" " + text)[1:], ".") + "."
}

// translate returns the JSON name of a field of t or of TYPE.FIELD, or the value of a constant. Other names stay as they are.
func (s *schemas) translate(name string, t reflect.Type) string {
	prefix := ""
	field := name
	owner := t
	if typeName, rest, qualified := strings.Cut(name, "."); qualified {
		if slices.Contains([]string{"Spec", "Scale", "Routing"}, typeName) {
			typeName = "App" // which embeds them
		}
		prefix = typeName + "."
		field = rest
		owner = s.named[typeName]
	} else if t == reflect.TypeFor[sessions.Kind]() {
		owner = reflect.TypeFor[sessions.Request]()
	}
	if owner != nil && owner.Kind() == reflect.Struct {
		for _, f := range jsonFields(owner) {
			if f.Name == field {
				return "`" + prefix + f.name + "`"
			}
		}
	}

	isWord := !strings.ContainsFunc(name[1:], unicode.IsUpper) // such as Running, which may only begin a sentence
	for _, c := range s.source.consts {
		if c.Name() == name && name != "MiB" && (!isWord || t.Kind() == reflect.String) {
			return constantText(c)
		}
	}
	return name
}

func constantText(c *types.Const) string {
	if c.Val().Kind() == constant.String {
		return "`" + cmp.Or(constant.StringVal(c.Val()), `""`) + "`"
	}

	n, _ := constant.Int64Val(constant.ToInt(c.Val()))
	switch {
	case strings.HasSuffix(c.Type().String(), ".Duration"):
		return time.Duration(n).String()
	case c.Type().String() == "sessions.Channel":
		return "channel " + c.Val().String()
	}
	return c.Val().String()
}
