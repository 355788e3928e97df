package cloudfoundry

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"reflect"
	"testing"

	"lattice/app"
)

type decodeInner struct {
	Port uint16 `json:"port,omitempty"`
}

type decodeSample struct {
	decodeInner
	Instances *int                    `json:"instances,omitempty"`
	Name      string                  `json:"name,omitempty"`
	On        bool                    `json:"on,omitempty"`
	Items     []decodeInner           `json:"items,omitempty"`
	Limits    map[string]*float64     `json:"limits,omitempty"`
	Data      *struct{ Timeout int8 } `json:"data,omitempty"`
	Free      any                     `json:"free,omitempty"`
	Raw       json.RawMessage         `json:"raw,omitempty"`
	Wait      app.Duration            `json:"wait,omitempty"`
}

func decodeBody(body string, v any) error {
	return (&call{r: httptest.NewRequest("POST", "/v3/apps", nil), body: []byte(body)}).decode(v)
}

func TestDecode(t *testing.T) {
	const notInteger = "422 Instances must be an integer"
	for body, want := range map[string]string{
		``:                                 `{}`,
		`{"instances":"2","name":"3"}`:     `{"instances":2,"name":"3"}`,
		`{"INSTANCES":"-1","port":"+080"}`: `{"port":80,"instances":-1}`,
		`{"items":[{"port":"1"},null,{"port":2}]}`:                             `{"items":[{"port":1},{},{"port":2}]}`,
		`{"limits":{"a":"1","b":null},"data":null}`:                            `{"limits":{"a":1,"b":null}}`,
		`{"data":{"timeout":"5"},"items":null}`:                                `{"data":{"Timeout":5}}`,
		`{"port":"1","free":"2","raw":{"port":"3"},"wait":"5s","unknown":"6"}`: `{"port":1,"free":"2","raw":{"port":"3"},"wait":"5s"}`,

		`{"instances":"many"}`:       notInteger,
		`{"instances":""}`:           notInteger,
		`{"instances":"1.5"}`:        notInteger,
		`{"instances":"1,\"on\":1"}`: notInteger,
		`{"instances":true}`:         notInteger,
		`{"data":{"timeout":"300"}}`: "422 Data.timeout must be an integer",
		`{"name":5}`:                 "422 Name must be a string",
		`{"on":"1"}`:                 "422 On must be a boolean",
		`{"items":"1"}`:              "422 Items must be an array",
		`{"limits":"1"}`:             "422 Limits must be an object",
		`{"instances":"2"`:           "400",
		`"2"`:                        "400",
	} {
		var v decodeSample
		err := decodeBody(body, &v)
		data, _ := json.Marshal(v)
		got := string(data)

		if e, ok := err.(*apiError); ok {
			got = fmt.Sprint(e.status)
			if e.status == 422 {
				got += " " + e.detail
			}
		}
		if got != want {
			t.Errorf("%s: got %s (%v), want %s", body, got, err, want)
		}
	}
}

// FuzzUnquoteNumbers checks that JSON stays valid, and that one pass finds all numbers.
func FuzzUnquoteNumbers(f *testing.F) {
	f.Add(`{"instances":"2","items":[{"port":"1"}],"limits":{"a":"1"}}`)
	f.Add(`{"instances":2,"name":"3","free":["4"]}`)
	f.Fuzz(func(t *testing.T, body string) {
		_ = decodeBody(body, new(decodeSample))
		if !json.Valid([]byte(body)) {
			return
		}
		once := unquoteNumbers(json.RawMessage(body), reflect.TypeFor[decodeSample]())
		if twice := unquoteNumbers(once, reflect.TypeFor[decodeSample]()); !json.Valid(once) || string(twice) != string(once) {
			t.Errorf("got %s, and then %s", once, twice)
		}
	})
}

func TestJobOperation(t *testing.T) {
	for pattern, want := range map[string]string{
		"DELETE /v3/apps/{guid}":                        "app.delete",
		"DELETE /v3/routes/{route}":                     "route.delete",
		"DELETE /v3/space_quotas/{quota}":               "space_quota.delete",
		"DELETE /v3/spaces/{guid}/routes":               "space.delete_unmapped_routes",
		"POST /v3/spaces/{guid}/actions/apply_manifest": "space.apply_manifest",
	} {
		if got := jobOperation(pattern); got != want {
			t.Errorf("%s: got %s, want %s", pattern, got, want)
		}
	}
}
