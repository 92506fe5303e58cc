package hook

import (
	"net/url"
	"slices"
	"strings"
)

// pairs holds query parameters in order. A parameter that no script modifies is forwarded exactly as the client sent
// it, even if it is malformed.
type pairs struct {
	list  []pair
	write func(rawQuery string) // receives the query string after each change; may be nil
	index map[string][]int      // positions by name; built on demand and discarded after each change
}

// maxScanned is the largest number of parameters that is searched without an index. The client chooses the number, so
// reading every parameter by name must not take quadratic time.
const maxScanned = 32

// pair is one query parameter. raw is its original "name=value" text, or empty if a script has set the parameter.
type pair struct {
	name, value string
	raw         string
	// bad is true if the parameter is malformed. Scripts cannot see such a parameter. It is still forwarded, unless a
	// script sets or deletes a parameter of the same name.
	bad bool
}

func parsePairs(query string) []pair {
	var list []pair
	for part := range strings.SplitSeq(query, "&") {
		if part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		n, err1 := url.QueryUnescape(name)
		v, err2 := url.QueryUnescape(value)
		bad := err1 != nil || err2 != nil || strings.Contains(part, ";")
		list = append(list, pair{name: n, value: v, raw: part, bad: bad})
	}
	return list
}

// positions returns the positions of the well-formed parameters with the given name.
func (p *pairs) positions(name string) []int {
	if p.index == nil {
		p.index = make(map[string][]int)
		for i, q := range p.list {
			if !q.bad {
				p.index[q.name] = append(p.index[q.name], i)
			}
		}
	}
	return p.index[name]
}

// first returns the position of the first well-formed parameter with the given name, or -1.
func (p *pairs) first(name string) int {
	if len(p.list) <= maxScanned {
		return slices.IndexFunc(p.list, func(q pair) bool { return q.name == name && !q.bad })
	}
	if at := p.positions(name); len(at) > 0 {
		return at[0]
	}
	return -1
}

func (p *pairs) get(name string) (string, bool) {
	if i := p.first(name); i >= 0 {
		return p.list[i].value, true
	}
	return "", false
}

func (p *pairs) values(name string) []string {
	at := p.positions(name)
	values := make([]string, len(at))
	for n, i := range at {
		values[n] = p.list[i].value
	}
	return values
}

// names returns the distinct names, in order.
func (p *pairs) names() []string {
	var names []string
	for i := range p.list {
		if p.first(p.list[i].name) == i {
			names = append(names, p.list[i].name)
		}
	}
	return names
}

// set replaces the values of name, at the position of its first occurrence.
func (p *pairs) set(name string, values ...string) {
	at := slices.IndexFunc(p.list, func(q pair) bool { return q.name == name })
	if at < 0 {
		at = len(p.list)
	}
	p.list = slices.DeleteFunc(p.list, func(q pair) bool { return q.name == name })
	added := make([]pair, len(values))
	for i, v := range values {
		added[i] = pair{name: name, value: v}
	}
	p.list = slices.Insert(p.list, at, added...)
	p.changed()
}

func (p *pairs) add(name, value string) {
	p.list = append(p.list, pair{name: name, value: value})
	p.changed()
}

func (p *pairs) delete(name string) {
	n := len(p.list)
	p.list = slices.DeleteFunc(p.list, func(q pair) bool { return q.name == name })
	if len(p.list) != n {
		p.changed()
	}
}

func (p *pairs) changed() {
	p.index = nil
	if p.write != nil {
		p.write(p.raw())
	}
}

// raw returns the query string to send: in order, with untouched parameters unchanged.
func (p *pairs) raw() string {
	var b strings.Builder
	for i, q := range p.list {
		if i > 0 {
			b.WriteByte('&')
		}
		if q.raw != "" {
			b.WriteString(q.raw)
			continue
		}
		b.WriteString(url.QueryEscape(q.name))
		b.WriteByte('=')
		b.WriteString(url.QueryEscape(q.value))
	}
	return b.String()
}

// encode returns the query string sorted by name, like url.Values.Encode. Existing scripts expect this order from
// query.encode().
func (p *pairs) encode() string {
	values := make(url.Values, len(p.list))
	for _, q := range p.list {
		if !q.bad {
			values.Add(q.name, q.value)
		}
	}
	return values.Encode()
}
