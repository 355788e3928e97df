package wire

import (
	"reflect"
	"testing"
	"time"

	"lattice/app"
)

func TestSameRoutesMatchesRouteConfig(t *testing.T) {
	kept := func(in app.Instance) RouteConfig { return NewRouteConfig(app.Status{Instances: []app.Instance{in}}) }
	before := app.Instance{Cell: "cell"}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[app.Instance]()) {
		after := before
		switch v := reflect.ValueOf(&after).Elem().FieldByIndex(field.Index); {
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case v.Type() == reflect.TypeFor[time.Time]():
			v.Set(reflect.ValueOf(time.Now()))
		case reflect.ValueOf('x').CanConvert(v.Type()): // strings and numbers
			v.Set(reflect.ValueOf('x').Convert(v.Type()))
		}

		if slim := NewRouteInstance(&after); !reflect.DeepEqual(NewRouteInstance(new(slim.Instance())), slim) {
			t.Errorf("%s is lost on the way back to an Instance", field.Name)
		}
		if got, want := before.SameRoutes(&after), reflect.DeepEqual(kept(before), kept(after)); got != want {
			t.Errorf("with another %s: got %v, want %v", field.Name, got, want)
		}
	}
}
