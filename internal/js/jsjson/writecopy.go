package jsjson

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// If a script has not accessed a lazy JSON value, writer copies its source text to the output. The result is byte
// for byte the same as parsing and serializing the value.

// canCopy reports whether source text can be copied to the output. That requires no replacer, no indentation, and no
// toJSON method on Array.prototype or Object.prototype.
func (w *writer) canCopy() bool {
	if !w.plainProtos {
		c := w.codec
		defaultFormat := w.replacer == nil && !w.selected && w.gap == ""
		w.plainProtos = defaultFormat && !c.hasToJSON(c.arrayPrototype) && !c.hasToJSON(c.objectPrototype)
	}
	return w.plainProtos
}

// hasToJSON evaluates "toJSON" in obj without allocating.
func (c *Codec) hasToJSON(obj *goja.Object) bool {
	c.toJSON[0] = obj
	return c.reflection.has.Call(c.toJSON[:]...).ToBoolean()
}

// untouched copies the source text of n to the output, and reports whether it did. It does nothing if a script has
// accessed n or if serializing n could give different output.
func (w *writer) untouched(n *lazyValue) bool {
	w.plainProtos = false // make canCopy check again
	accessed := n.filled || n.values != nil
	if accessed || !w.canCopy() || w.codec.inherits(n.target, "toJSON") {
		return false
	}
	w.copy(n, n.start())
	return true
}

func (w *writer) lazyElements(n *lazyValue) {
	n.locateEntries()
	w.reserve(n.span.size - n.dropped)
	w.buf = append(w.buf, '[')
	for i := range len(n.values) {
		if i > 0 {
			w.buf = append(w.buf, ',')
		}
		if !w.copyEntry(n, i) && !w.value(n.proxy, jsonKey{index: int64(i)}, n.proxy.GetIdx(int64(i))) {
			w.buf = append(w.buf, "null"...)
		}
	}
	w.buf = append(w.buf, ']')
}

func (w *writer) lazyMembers(n *lazyValue) {
	n.locateEntries()
	w.reserve(n.span.size - n.dropped)
	w.buf = append(w.buf, '{')
	first := len(w.buf)
	members := n.members
	for _, i := range n.propertyOrder() {
		before := len(w.buf)
		key := members[i].key
		if before > first {
			w.buf = append(w.buf, ',')
		}
		w.quote(key)
		w.buf = append(w.buf, ':')
		if !w.copyEntry(n, int(i)) && !w.value(n.proxy, named(key), n.proxy.Get(key)) {
			w.buf = w.buf[:before]
		}
	}
	w.buf = append(w.buf, '}')
}

// copyEntry copies the source text of entry i if the entry is still unparsed, and reports whether it did. The
// conditions are checked for every entry, because a toJSON method or a getter may change n or the prototypes.
func (w *writer) copyEntry(n *lazyValue, i int) bool {
	if i >= len(n.values) || n.values[i] != nil || !w.canCopy() {
		return false
	}
	w.copy(n, n.position(i))
	return true
}

// record writes r, which is behind the proxy obj. It does nothing and returns false if text cannot be copied.
func (w *writer) record(obj *goja.Object, r *record) bool {
	w.plainProtos = false // make canCopy check again
	if !w.canCopy() || r.shape == nil {
		return false
	}
	s := r.shape
	t := r.src
	w.reserve(len(t.text))
	if s.pristine && !t.hasObjects {
		w.copyText(t.text, t.nested.quirks)
		return true
	}
	w.enter(obj)
	w.buf = append(w.buf, '{')
	first := len(w.buf)
	for i, key := range s.keys {
		before := len(w.buf)
		slot := s.slots[i]
		if before > first {
			w.buf = append(w.buf, ',')
		}
		w.buf = append(append(append(w.buf, '"'), key...), '"', ':')
		// The toJSON method of an earlier value may have changed the record or the prototypes.
		inText := slot >= 0 && w.canCopy() && r.shape == s
		if inText && !(t.hasObjects && jsval.IsObject(t.parsed[slot])) {
			w.copyText(t.literal(slot), t.nested.quirks)
		} else if !w.value(obj, named(key), obj.Get(key)) {
			w.buf = w.buf[:before]
		}
	}
	w.buf = append(w.buf, '}')
	w.leave(obj)
	return true
}

// copyText writes one valid JSON value.
func (w *writer) copyText(text string, quirks jsonQuirks) {
	if quirks == 0 {
		w.buf = append(w.buf, text...)
		return
	}
	p := parser{codec: w.codec}
	p.text = text
	w.copyValue(&p, quirks)
}

// reserve makes room for size bytes plus some slack, so that a large output is allocated once.
func (w *writer) reserve(size int) {
	if need := len(w.buf) + size; need > cap(w.buf) {
		w.buf = append(make([]byte, 0, max(need+256, 2*cap(w.buf))), w.buf...)
	}
}

// copy writes the JSON value that starts at offset pos of n.src.text.
func (w *writer) copy(n *lazyValue, pos int) {
	p := n.parserAt(pos)
	size := p.valueEnd(pos) - pos
	w.progress(size)
	w.reserve(size)
	w.copyValue(&p, n.span.quirks)
}

// copyValue writes the value at p's position and advances past it. quirks must include every way in which the source
// text may differ from the output of JSON.stringify.
func (w *writer) copyValue(p *parser, quirks jsonQuirks) {
	w.codec.host.Checkpoint()
	c := p.peek()
	container := c == '{' || c == '['
	if container {
		if span := p.spanAt(p.pos); span != nil {
			quirks = span.quirks
		}
	}
	switch {
	case !container || quirks&quirkKeys == 0:
		w.copyTokens(p, p.valueEnd(p.pos), quirks)
	case c == '[':
		w.buf = append(w.buf, '[')
		for more := p.enter(']'); more; {
			w.copyValue(p, quirks)
			more = p.next(']')
			if more {
				w.buf = append(w.buf, ',')
			}
		}
		w.buf = append(w.buf, ']')
	default:
		w.copyObject(p, quirks)
	}
}

// copyObject writes an object in which keys may be duplicate or out of order.
func (w *writer) copyObject(p *parser, quirks jsonQuirks) {
	first := len(w.members)
	w.members = p.members(w.members)
	end := p.pos
	w.buf = append(w.buf, '{')
	for i, m := range asProperties(w.members[first:]) {
		if i > 0 {
			w.buf = append(w.buf, ',')
		}
		w.quote(m.key)
		w.buf = append(w.buf, ':')
		p.pos = int(m.pos)
		w.copyValue(p, quirks)
	}
	w.buf = append(w.buf, '}')
	p.pos = end
	w.members = w.members[:first]
}

// copyTokens writes the input up to end token by token, normalized as JSON.stringify would write it.
func (w *writer) copyTokens(p *parser, end int, quirks jsonQuirks) {
	numbers := quirks&quirkNumbers != 0 && !w.literals
	text, from := p.text, p.pos // text[from:] has not been written yet
	for i := from; i < end && (numbers || quirks&quirkSpelling != 0); {
		switch c := text[i]; {
		case c <= ' ':
			w.buf = append(w.buf, text[from:i]...)
			for i++; text[i] <= ' '; i++ {
			}
			from = i
		case c == '"':
			if j := plainEnd(text, i+1); text[j] == '"' {
				i = j + 1
				continue
			}
			w.buf = append(w.buf, text[from:i]...)
			p.pos = i
			s, _ := p.str()
			w.quote(s)
			i = p.pos
			from = p.pos
		case numbers && (c == '-' || isDigit(c)):
			p.pos = i
			if literal, plain := p.numberLiteral(); !plain {
				w.buf = appendShortest(append(w.buf, text[from:i]...), literal)
				from = p.pos
			}
			i = p.pos
		default:
			i++
		}
	}
	w.buf = append(w.buf, text[from:end]...)
	p.pos = end
}
