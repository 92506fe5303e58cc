package hook

import (
	"net/url"
	"slices"
	"strings"
)

// queryParams holds query parameters in order. A parameter that no script modifies is forwarded exactly as the client
// sent it, even if it is malformed.
type queryParams struct {
	list  []queryParam
	dirty bool             // the list has changed since it was last written to the request
	index map[string][]int // positions by name; built on demand
}

// maxScanned is the largest number of parameters that is searched without an index. The client chooses the number, so
// reading or changing every parameter by name must not take quadratic time.
const maxScanned = 32

// queryParam is one query parameter. raw is its original "name=value" text, or empty if a script has set the parameter.
type queryParam struct {
	name, value string
	raw         string
	// malformed is true if the parameter cannot be parsed. Scripts cannot see such a parameter. It is still forwarded,
	// unless a script sets or deletes a parameter of the same name. A deleted parameter leaves a malformed entry
	// without raw text, so that the positions of the others stay valid.
	malformed bool
}

func parseQuery(query string) []queryParam {
	var list []queryParam
	for part := range strings.SplitSeq(query, "&") {
		if part == "" {
			continue
		}

		rawName, rawValue, _ := strings.Cut(part, "=")
		name, nameErr := url.QueryUnescape(rawName)
		value, valueErr := url.QueryUnescape(rawValue)
		malformed := nameErr != nil || valueErr != nil || strings.Contains(part, ";")
		list = append(list, queryParam{name: name, value: value, raw: part, malformed: malformed})
	}
	return list
}

func (q queryParam) isDeleted() bool { return q.malformed && q.raw == "" }

// positionsOf returns the positions of the parameters with the given name, including malformed ones.
func (p *queryParams) positionsOf(name string) (at []int) {
	if len(p.list) <= maxScanned {
		for i, q := range p.list {
			if q.name == name && !q.isDeleted() {
				at = append(at, i)
			}
		}
		return at
	}

	if p.index == nil {
		p.index = make(map[string][]int)
		for i, q := range p.list {
			if !q.isDeleted() {
				p.index[q.name] = append(p.index[q.name], i)
			}
		}
	}
	return p.index[name]
}

// firstPositionOf returns the position of the first well-formed parameter with the given name, or -1.
func (p *queryParams) firstPositionOf(name string) int {
	if len(p.list) <= maxScanned {
		return slices.IndexFunc(p.list, func(q queryParam) bool { return q.name == name && !q.malformed })
	}
	for _, i := range p.positionsOf(name) {
		if !p.list[i].malformed {
			return i
		}
	}
	return -1
}

func (p *queryParams) get(name string) (string, bool) {
	if i := p.firstPositionOf(name); i >= 0 {
		return p.list[i].value, true
	}
	return "", false
}

func (p *queryParams) values(name string) []string {
	var values []string
	for _, i := range p.positionsOf(name) {
		if !p.list[i].malformed {
			values = append(values, p.list[i].value)
		}
	}
	return values
}

// names returns the distinct names, in order.
func (p *queryParams) names() []string {
	var names []string
	for i := range p.list {
		if !p.list[i].malformed && p.firstPositionOf(p.list[i].name) == i {
			names = append(names, p.list[i].name)
		}
	}
	return names
}

// set replaces the values of name, at the position of its first occurrence. A new name goes to the end.
func (p *queryParams) set(name string, values ...string) {
	positions := p.positionsOf(name)
	p.delete(name) // this also marks the list as dirty
	if len(positions) == 0 || len(values) == 0 {
		for _, v := range values {
			p.add(name, v)
		}
		return
	}

	first := positions[0]
	if len(values) == 1 { // no position moves, so the index can be kept
		p.list[first] = queryParam{name: name, value: values[0]}
		if p.index != nil {
			p.index[name] = positions[:1]
		}
		return
	}

	added := make([]queryParam, len(values))
	for i, v := range values {
		added[i] = queryParam{name: name, value: v}
	}
	p.list = slices.Replace(p.list, first, first+1, added...)
	p.index = nil // the later positions have moved
}

func (p *queryParams) add(name, value string) {
	if p.index != nil {
		p.index[name] = append(p.index[name], len(p.list))
	}
	p.list = append(p.list, queryParam{name: name, value: value})
	p.dirty = true
}

func (p *queryParams) delete(name string) {
	for _, i := range p.positionsOf(name) {
		p.list[i] = queryParam{malformed: true} // marks it as deleted
		p.dirty = true
	}
	delete(p.index, name)
}

// rawQuery returns the query string to send: in order, with untouched parameters unchanged.
func (p *queryParams) rawQuery() string {
	var b strings.Builder
	for _, q := range p.list {
		if q.isDeleted() {
			continue
		}

		if b.Len() > 0 {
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

// encode returns the query string for query.encode(). It is sorted by name, like url.Values.Encode.
func (p *queryParams) encode() string {
	values := make(url.Values, len(p.list))
	for _, q := range p.list {
		if !q.malformed {
			values.Add(q.name, q.value)
		}
	}
	return values.Encode()
}
