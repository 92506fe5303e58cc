package jsjson

import (
	"slices"
	"strconv"

	"github.com/dop251/goja"
)

// lazyValue is a large JSON array or object whose entries are parsed on first access. When it is serialized, entries
// that the script never accessed are copied from the input.
//
// Scripts see a proxy with an empty target. The traps in lazytraps.go read, assign, add and delete single entries in
// the lazyValue. Any other operation moves all entries to the target and removes the traps. The proxy then behaves like
// an ordinary array or object. The objects in a lazy array become records where they can; see [record].
type lazyValue struct {
	codec  *Codec
	src    source
	span   jsonSpan
	array  bool
	proxy  *goja.Object
	target *goja.Object
	traps  goja.ProxyTrapConfig

	// The following fields are set by [lazyValue.open]. An entry is an array element or an object member.
	values   []goja.Value     // value of each entry: nil if not yet parsed, or [absent] if deleted
	elements []uint32         // offset in src.text of each array element
	members  []member         // the input's members in property order, then added ones
	places   map[string]int32 // maps a key to its index in members; nil for small objects
	unsorted bool             // whether an integer key was added, so that members may be out of order
	dropped  int              // bytes of text whose entries were replaced or deleted
	filled   bool
}

// absent is the value of an entry that was deleted.
var absent goja.Value = goja.NewSymbol("absent") //nolint:gochecknoglobals // it never changes

// newLazyValue returns a lazy value for the array or object at span in src.
func newLazyValue(c *Codec, src source, span *jsonSpan) goja.Value {
	n := &lazyValue{codec: c, src: src, span: *span}
	n.array = src.text[n.start()] == '['
	if n.array {
		n.target = c.rt.NewArray()
	} else {
		n.target = c.rt.NewObject()
	}
	n.setTraps()
	n.proxy = c.rt.ToValue(c.rt.NewProxy(n.target, &n.traps)).(*goja.Object)
	return n.proxy
}

// start returns the offset of the value in n.src.text.
func (n *lazyValue) start() int { return n.span.start - n.src.base }

func (n *lazyValue) parserAt(pos int) parser {
	return parser{source: n.src, codec: n.codec, pos: pos, keepDigits: true}
}

// open finds the position of each entry in the input. Later calls do nothing.
func (n *lazyValue) open() {
	if n.values != nil {
		return
	}
	n.codec.work(n.src.free, func() {
		p := n.parserAt(n.start())
		const spare = 4 // extra capacity, so that adding an entry does not copy a huge slice
		if n.span.elements != nil {
			n.elements = make([]uint32, n.span.count)
			for i, at := range n.span.elements {
				n.elements[i] = at - uint32(n.src.base)
			}
		} else if n.array {
			n.elements = make([]uint32, 0, n.span.count)
			for more := p.enter(']'); more; more = p.next(']') {
				n.elements = append(n.elements, uint32(p.pos))
				p.pos = p.valueEnd(p.pos)
			}
		} else {
			n.members = p.members(make([]member, 0, n.span.count+spare))
			if n.span.quirks&quirkKeys != 0 {
				n.members = asProperties(n.members)
			}
		}
		count := len(n.elements) + len(n.members)
		n.values = make([]goja.Value, count, count+spare)
		if len(n.members) > maxCheckedKeys {
			n.index()
		}
	})
}

func (n *lazyValue) index() {
	n.places = make(map[string]int32, len(n.members))
	for i, m := range n.members {
		n.places[m.key] = int32(i)
	}
}

func (n *lazyValue) length() int {
	if n.values == nil {
		return n.span.count
	}
	return len(n.values)
}

// element returns i if entry i exists, or -1 otherwise.
func (n *lazyValue) element(i int) int {
	n.open()
	if i < 0 || i >= len(n.values) || n.values[i] == absent {
		return -1
	}
	return i
}

// find returns the index of the entry with the given key, or -1.
func (n *lazyValue) find(key string) int {
	if !n.array {
		n.open()
		return n.element(findMember(n.members, n.places, key))
	}
	if i := arrayIndex(key); i >= 0 && i < int64(n.length()) {
		return n.element(int(i))
	}
	return -1
}

// position returns the offset of entry i in n.src.text, or 0 if the script has added, replaced or deleted the entry.
func (n *lazyValue) position(i int) int {
	switch {
	case !n.array:
		return int(n.members[i].pos)
	case i < len(n.elements):
		return int(n.elements[i])
	}
	return 0
}

func (n *lazyValue) value(i int) goja.Value {
	if n.values[i] == nil {
		n.codec.work(n.src.free, func() {
			p := n.parserAt(n.position(i))
			if n.array {
				p.records = recordOptions{recordLevels, n.span.quirks}
				n.values[i] = p.value()
			} else {
				n.values[i] = p.member(n.members[i].key)
			}
		})
	}
	return n.values[i]
}

// replace sets entry i to v. If v is the sentinel [absent], the entry is deleted.
func (n *lazyValue) replace(i int, v goja.Value) {
	n.drop(i)
	n.values[i] = v
	n.release()
}

// drop marks the source text of entry i as unused: it adds the text's size to n.dropped and clears the entry's
// position.
func (n *lazyValue) drop(i int) {
	pos := n.position(i)
	if pos == 0 {
		return
	}
	n.dropped += n.src.valueEnd(pos) - pos + len(",")
	if n.array {
		n.elements[i] = 0
	} else {
		n.dropped += len(n.members[i].key) + len(`"":`)
		n.members[i].pos = 0
	}
}

// release parses the remaining entries and frees the source text once most of that text has been replaced or deleted.
func (n *lazyValue) release() {
	if n.dropped > n.span.size/4*3 {
		n.fill()
	}
}

// add appends the entry v. If n is an array, key is ignored.
func (n *lazyValue) add(key string, v goja.Value) {
	n.values = append(n.values, v)
	if n.array {
		return
	}
	n.members = append(n.members, member{key: key})
	n.unsorted = n.unsorted || arrayIndex(key) >= 0
	if n.places != nil {
		n.places[key] = int32(len(n.members) - 1)
	} else if len(n.members) > maxCheckedKeys {
		n.index()
	}
}

// truncate shortens an array.
func (n *lazyValue) truncate(length int) {
	n.open()
	n.codec.work(n.src.free, func() {
		for i := length; i < len(n.elements); i++ {
			n.drop(i)
		}
	})
	clear(n.values[length:])
	n.values = n.values[:length]
	n.elements = n.elements[:min(length, len(n.elements))]
	n.release()
}

// order returns the indexes of an object's remaining members, in property order.
func (n *lazyValue) order() []int32 {
	list := make([]int32, 0, len(n.values))
	var named []int32
	for i, v := range n.values {
		switch {
		case v == absent:
		case n.unsorted && arrayIndex(n.members[i].key) < 0:
			named = append(named, int32(i))
		default:
			list = append(list, int32(i))
		}
	}
	if n.unsorted {
		slices.SortFunc(list, func(a, b int32) int { return compareIndexes(n.members[a].key, n.members[b].key) })
	}
	return append(list, named...)
}

// fill parses all remaining entries into n.target, and releases the source text. It also removes the proxy's traps, so
// that operations go straight to n.target. Only the Apply trap stays, because lazyOf needs it.
func (n *lazyValue) fill() {
	n.open()
	n.codec.work(n.src.free, func() {
		prototype := n.target.Prototype()
		_ = n.target.SetPrototype(nil)
		if n.array {
			for i, v := range n.values {
				n.codec.host.Checkpoint()
				if v != absent {
					n.codec.put(n.target, strconv.Itoa(i), n.value(i))
				}
			}
			_ = n.target.Set("length", len(n.values))
		} else {
			for _, i := range n.order() {
				n.codec.put(n.target, n.codec.intern(n.members[i].key), n.value(int(i)))
			}
		}
		_ = n.target.SetPrototype(prototype)
	})
	*n = lazyValue{
		codec:  n.codec,
		array:  n.array,
		proxy:  n.proxy,
		target: n.target,
		filled: true,
		traps:  goja.ProxyTrapConfig{Apply: n.traps.Apply},
	}
}
