package logs

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"lattice/app"
	"lattice/app/accesslog"
)

// A matcher is a compiled app.LogFilter.
type matcher struct {
	app.LogFilter
	hidesQueries bool
	since, until int64
	grep         *regexp.Regexp // nil: any text
	required     []anyOf        // the literals that every matching text contains; much faster to check
	literals     []*literal     // all literals in required
	folds        bool           // some literals ignore case
	requestWhere []app.LogField // Where, as it applies to requests
}

// anyOf are literals of which a text must contain one.
type anyOf []*literal

type literal struct {
	text   []byte
	fold   bool     // text is in lower case, and matches ASCII letters of either
	hashes []uint32 // see gramHashes
	index  int      // in matcher.literals
}

func newMatcher(q app.LogQuery) (*matcher, error) {
	f := q.LogFilter
	m := &matcher{LogFilter: f, hidesQueries: q.HidesQueries, since: unixNano(f.Since), until: math.MaxInt64}
	if !f.Until.IsZero() {
		m.until = unixNano(f.Until)
	}

	if f.Grep != "" {
		tree, err := syntax.Parse(f.Grep, syntax.Perl)
		if err != nil {
			return nil, app.Invalid("%v", err)
		}
		m.grep, err = regexp.Compile(f.Grep)
		if err != nil {
			return nil, app.Invalid("%v", err)
		}
		m.required = requiredBy(tree)
	}

	for _, w := range f.Where {
		m.required = append(m.required, requiredByField(w)...)
		m.requestWhere = append(m.requestWhere, w.InSeconds())
	}

	m.literals = slices.Concat(m.required...)
	for i, l := range m.literals {
		l.index = i
		m.folds = m.folds || l.fold
	}
	return m, nil
}

// requiredByField returns what every line that meets w contains.
func requiredByField(w app.LogField) []anyOf {
	text := w.Name
	if w.Op == "=" {
		text = w.Value + " " + text
	}

	all := literals(text, false, func(r rune) bool { // JSON encoders escape some of these
		return r >= utf8.RuneSelf || (!unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' && r != '_')
	})
	if !accesslog.IsField(w.Name) {
		return all
	}

	// A router's line has neither the field's name, nor always its value.
	for i := range all {
		for _, mark := range accesslog.Marks() {
			all[i] = append(all[i], &literal{text: []byte(mark), hashes: gramHashes([]byte(mark))})
		}
	}
	return all
}

// requiredBy returns what every match of re contains.
func requiredBy(re *syntax.Regexp) (all []anyOf) {
	switch re.Op {
	case syntax.OpLiteral:
		fold := re.Flags&syntax.FoldCase != 0
		return literals(string(re.Rune), fold, func(r rune) bool {
			return r == utf8.RuneError || (fold && r >= utf8.RuneSelf && unicode.SimpleFold(r) != r)
		})
	case syntax.OpRepeat:
		if re.Min > 0 {
			return requiredBy(re.Sub[0])
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		for _, sub := range re.Sub {
			all = append(all, requiredBy(sub)...)
		}
	case syntax.OpAlternate:
		var one anyOf
		for _, sub := range re.Sub {
			of := requiredBy(sub)
			if len(of) == 0 {
				return nil
			}
			one = append(one, slices.MaxFunc(of, func(a, b anyOf) int { return len(a[0].text) - len(b[0].text) })...)
		}
		return []anyOf{one}
	}

	return all
}

// literals returns the parts of text between the characters that can be written in several ways.
func literals(text string, fold bool, varies func(rune) bool) (all []anyOf) {
	for _, part := range bytes.FieldsFunc([]byte(text), varies) {
		if fold {
			part = appendLower(nil, part)
		}
		all = append(all, anyOf{{text: part, fold: fold, hashes: gramHashes(part)}})
	}
	return all
}

// appendLower appends text with its ASCII letters in lower case.
func appendLower(dst, text []byte) []byte {
	const ones = 0x0101010101010101
	end := len(dst) + len(text)
	dst = append(append(dst, text...), make([]byte, 7)...)
	for p := dst[end-len(text):]; len(p) >= 8; p = p[8:] {
		w := le.Uint64(p)
		low := w & (0x7f * ones)
		upper := (low + (0x80-'A')*ones) &^ (low + (0x7f-'Z')*ones) &^ w & (0x80 * ones) // the top bit of each from A to Z
		le.PutUint64(p, w|upper>>2)
	}
	return dst[:end]
}

// mayBeIn looks up the required literals in the Bloom filter of a block. Unlike
// the other methods, it's not safe for concurrent use.
func (m *matcher) mayBeIn(file io.ReaderAt, e extent) bool {
	b := make([]byte, 1)
	return m.hasRequired(func(l *literal) bool {
		for i, h := range l.hashes {
			_, err := file.ReadAt(b, e.filterOffset+int64(h/8)%e.filterBytes)
			if err == nil && b[0]&(1<<(h%8)) == 0 { // reading the block reports errors
				copy(l.hashes[1:], l.hashes[:i])
				l.hashes[0] = h // it's probably missing in the next block, too
				return false
			}
		}
		return true
	})
}

func (m *matcher) hasRequired(has func(*literal) bool) bool {
	for _, one := range m.required {
		if !slices.ContainsFunc(one, has) {
			return false
		}
	}
	return true
}

// each calls fn with the lines of b that match and are wanted.
func (m *matcher) each(b *builder, wanted func(*entry) bool, fn func(*entry)) error {
	lowered := m.folds && !foldsToASCII(b.text)
	if lowered {
		b.buf = appendLower(b.buf[:0], b.text)
	}

	next := slices.Repeat([]int{-1}, len(m.literals)) // where each is in the text
	mayMatch := func(start, end int) bool {
		return m.hasRequired(func(l *literal) bool {
			text := b.text
			if l.fold {
				text = b.buf
				if !lowered {
					return true
				}
			}
			if next[l.index] < start {
				next[l.index] = start + indexOrEnd(text[start:], l.text)
			}
			return next[l.index] < end
		})
	}
	if !mayMatch(0, len(b.text)) {
		return nil
	}

	return b.each(func(e *entry, start, end int) {
		if !wanted(e) || !m.matchesMeta(&e.LogLine) || !mayMatch(start, end) {
			return
		}

		text := b.text[start:end]
		if m.hidesQueries {
			text = accesslog.HideQueries(text, e.IsAccess())
		}
		if m.matchesText(text, e.IsAccess()) {
			e.Text = string(text)
			fn(e)
		}
	})
}

// indexOrEnd returns the index of sub in text, or len(text). Unlike bytes.Index, which looks for the first byte of sub,
// indexOrEnd looks for the byte that is rarest in a sample.
func indexOrEnd(text, sub []byte) int {
	sample := text[:min(len(text), 2048)]
	if i := bytes.Index(sample, sub); i >= 0 {
		return i
	}

	rare, least := 0, math.MaxInt
	for i := range min(len(sub), 64) {
		if n := bytes.Count(sample, sub[i:i+1]); n < least {
			rare, least = i, n
		}
	}

	last := len(sub) - 1
	for i := 0; i+last < len(text); i++ {
		skip := bytes.IndexByte(text[i+rare:len(text)-last+rare], sub[rare])
		if skip < 0 {
			break
		}
		i += skip
		if text[i] == sub[0] && text[i+last] == sub[last] && bytes.HasPrefix(text[i:], sub) {
			return i
		}
	}

	return len(text)
}

func (m *matcher) matchesMeta(l *app.LogLine) bool {
	at := unixNano(l.At)
	return at >= m.since && at < m.until && m.matchesSource(l.Source) &&
		(len(m.Indexes) == 0 || slices.Contains(m.Indexes, l.Index)) &&
		(len(m.Streams) == 0 || slices.Contains(m.Streams, l.Stream))
}

func (m *matcher) matchesSource(source string) bool {
	return len(m.Sources) == 0 || slices.ContainsFunc(m.Sources, func(s string) bool { return strings.EqualFold(s, source) })
}

func (m *matcher) matchesText(text []byte, isAccess bool) bool {
	if m.grep != nil && !m.grep.Match(text) {
		return false
	}

	var request app.LoggedRequest
	if isAccess && len(m.Where) > 0 {
		request, _ = accesslog.Parse(string(text))
	}

	for i, w := range m.Where {
		value, ok := accesslog.Field(request, w.Name)
		if ok {
			w = m.requestWhere[i]
		} else {
			value, ok = jsonField(text, w.Name)
		}
		if !ok || !holds(value, w) {
			return false
		}
	}
	return true
}

// jsonField returns a field of a JSON object as text. A dot in name is part of a
// key, or else leads into a nested object.
func jsonField(object []byte, name string) (string, bool) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(object, &fields) != nil {
		return "", false
	}
	if raw, ok := fields[name]; ok {
		text := string(raw)
		ok = raw[0] != '"' || json.Unmarshal(raw, &text) == nil
		return text, ok
	}

	for i, c := range name {
		if c == '.' && fields[name[:i]] != nil {
			if text, ok := jsonField(fields[name[:i]], name[i+1:]); ok {
				return text, true
			}
		}
	}
	return "", false
}

// holds reports whether a field with this value meets the condition w.
func holds(value string, w app.LogField) bool {
	if w.Op == "=" || w.Op == "!=" {
		return (value == w.Value) == (w.Op == "=")
	}
	x, errX := strconv.ParseFloat(value, 64)
	y, errY := strconv.ParseFloat(w.Value, 64)
	return errX == nil && errY == nil &&
		((w.Op == "<" && x < y) || (w.Op == "<=" && x <= y) || (w.Op == ">" && x > y) || (w.Op == ">=" && x >= y))
}
