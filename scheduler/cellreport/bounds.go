package cellreport

import (
	"cmp"
	"math"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"time"

	"lattice/app"
)

// Default bounds, which are far beyond any real report, keep sums from overflowing, and keep records small enough to be
// stored.
const (
	maxTextBytes = 4 << 10
	maxNameBytes = 256
	maxElements  = 1 << 17
	maxInt       = min(1<<40, math.MaxInt) // counts, and sizes in MiB
	maxInt64     = 1 << 50                 // sizes in bytes
	maxFloat     = 1e12
	maxYear      = 9000
)

// A limit replaces the default bounds of a field.
type limit struct {
	length int  // of a text in bytes, or of a list; 0: the default
	exempt bool // any value is safe, or it's checked elsewhere
}

// limits has the exceptions, by type and field.
var limits = map[string]limit{
	"Assignment.App":         {exempt: true}, // see checkStrays
	"Assignment.Task":        {exempt: true},
	"Instance.Index":         {exempt: true}, // an index can't be corrected: see checkInstances and checkVolumes
	"VolumeKey.Index":        {exempt: true},
	"AttemptStatus.ExitCode": {exempt: true},
	"Exit.Code":              {exempt: true},
	"HostStatus.InodesFree":  {exempt: true},

	"AttemptStatus.Result": {length: 2 * app.MaxResultBytes}, // so that a task with a result that is too long still fails
	"Baseline.HTTP":        {length: app.MaxListeners},
	"Baseline.Ports":       {length: app.MaxListeners},
	"CellReport.Problems":  {length: app.MaxProblems},
	"HostStatus.Warnings":  {length: 100},
	"Instance.ClosedPorts": {length: app.MaxPorts},
	"Instance.Listeners":   {length: app.MaxListeners},
	"Instance.Ports":       {length: 4096},
	"Listener.Process":     {length: maxNameBytes},
	"Listener.Socket":      {length: maxNameBytes},
	"RequestStats.Buckets": {length: 100},
	"Snapshot.Name":        {length: maxNameBytes},
}

// A field is a field of a struct that cells can send.
type field struct {
	limit
	index int
	name  string // as in limits
}

var fieldCache sync.Map // []field by reflect.Type

// fieldsOf returns the fields of a struct that need bounds.
func fieldsOf(t reflect.Type) []field {
	if known, ok := fieldCache.Load(t); ok {
		return known.([]field)
	}

	var all []field
	for i := range t.NumField() {
		f := t.Field(i)
		name := t.Name() + "." + f.Name
		isSent := f.IsExported() && f.Tag.Get("json") != "-"
		if isSent && !limits[name].exempt && !isUnbounded(f.Type.Kind()) {
			all = append(all, field{limits[name], i, name})
		}
	}
	fieldCache.Store(t, all)
	return all
}

// isUnbounded reports whether all values of a kind are safe. Unsigned numbers are versions, and counters that may wrap.
func isUnbounded(kind reflect.Kind) bool {
	switch kind {
	case reflect.Bool, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return true
	}
	return false
}

// applyBounds sets a report's impossible numbers, times and addresses to zero, and cuts texts and lists to their limits.
// Cutting is no objection, because an app can make an honest cell report a long error.
func applyBounds[T any](report *T, o *Objections) {
	v := reflect.ValueOf(report).Elem()
	if (walker{}).exceeds(v, &field{}) {
		walker{repair: true, objections: o}.exceeds(v, &field{})
	}
}

// A walker visits all values of a report. To repair values, a walker copies whatever pointers, slices and maps refer
// to.
type walker struct {
	repair     bool
	objections *Objections
}

// exceeds reports whether anything in v, which must be addressable, is out of bounds.
func (w walker) exceeds(v reflect.Value, f *field) bool {
	switch v.Kind() {
	case reflect.Int, reflect.Int32:
		return w.zeroUnless(v.Int() >= 0 && v.Int() <= maxInt, v, f)
	case reflect.Int64:
		isDuration := v.Type() == reflect.TypeFor[app.Duration]()
		return w.zeroUnless(isDuration || (v.Int() >= 0 && v.Int() <= maxInt64), v, f)
	case reflect.Float64:
		return w.zeroUnless(v.Float() >= 0 && v.Float() <= maxFloat, v, f)
	case reflect.String:
		return w.textExceeds(v, f)
	case reflect.Pointer:
		if w.repair && !v.IsNil() {
			v.Set(copyOf(v.Elem()).Addr())
		}
		return !v.IsNil() && w.exceeds(v.Elem(), f)
	case reflect.Slice, reflect.Array:
		return w.listExceeds(v, f)
	case reflect.Map:
		return w.mapExceeds(v, f)
	case reflect.Struct:
		return w.structExceeds(v, f)
	}

	return w.zeroUnless(isUnbounded(v.Kind()) || v.IsZero(), v, f) // a kind without a rule doesn't get through
}

func (w walker) zeroUnless(valid bool, v reflect.Value, f *field) (exceeds bool) {
	if !valid && w.repair {
		v.SetZero()
		w.objections.add("%s has an impossible value", f.name)
	}
	return !valid
}

func (w walker) textExceeds(v reflect.Value, f *field) bool {
	const ellipsis = "…"
	most := cmp.Or(f.length, maxTextBytes)
	exceeds := v.Len() > most
	if exceeds && w.repair {
		v.SetString(strings.ToValidUTF8(v.String()[:most-len(ellipsis)], "") + ellipsis)
	}
	return exceeds
}

func (w walker) listExceeds(v reflect.Value, f *field) bool {
	n := min(v.Len(), cmp.Or(f.length, maxElements))
	exceeds := n < v.Len()
	if w.repair && v.Kind() == reflect.Slice && n > 0 {
		v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v.Slice(0, n)))
	}

	element := &field{name: f.name}
	for i := range n {
		exceeds = w.exceeds(v.Index(i), element) || exceeds
	}
	return exceeds
}

func (w walker) mapExceeds(v reflect.Value, f *field) (exceeds bool) {
	if v.Len() == 0 || v.Len() > maxElements {
		return w.zeroUnless(v.Len() == 0, v, f)
	}

	entries := copyOf(v).MapRange()
	if w.repair {
		v.Set(reflect.MakeMap(v.Type()))
	}
	for entries.Next() {
		key, value := copyOf(entries.Key()), copyOf(entries.Value())
		exceeds = w.exceeds(key, f) || exceeds
		exceeds = w.exceeds(value, f) || exceeds
		if w.repair {
			v.SetMapIndex(key, value)
		}
	}
	return exceeds
}

func (w walker) structExceeds(v reflect.Value, f *field) (exceeds bool) {
	if v.IsZero() { // most are, and checking their fields is much slower
		return false
	}

	switch v.Type() {
	case reflect.TypeFor[time.Time](): // JSON can be decoded to times that can't be encoded again
		at, _ := reflect.TypeAssert[time.Time](v)
		_, seconds := at.Zone()
		offset := time.Duration(seconds) * time.Second
		year := at.UTC().Year()
		return w.zeroUnless(year >= 1 && year <= maxYear && offset.Abs() < 24*time.Hour, v, f)
	case reflect.TypeFor[netip.Addr]():
		address, _ := reflect.TypeAssert[netip.Addr](v)
		return w.zeroUnless(len(address.Zone()) <= maxNameBytes, v, f)
	case reflect.TypeFor[netip.AddrPort]():
		address, _ := reflect.TypeAssert[netip.AddrPort](v)
		return w.zeroUnless(len(address.Addr().Zone()) <= maxNameBytes, v, f)
	}

	fields := fieldsOf(v.Type())
	for i := range fields {
		exceeds = w.exceeds(v.Field(fields[i].index), &fields[i]) || exceeds
	}
	return exceeds
}

// copyOf returns an addressable, shallow copy.
func copyOf(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}
