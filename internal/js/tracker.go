package js

import "github.com/dop251/goja"

// asyncTracker tells continuations of the running call from those of an
// earlier one, which run when a script has kept a resolve function in a
// variable and calls it in a later request. goja asks it for a token whenever a
// reaction is registered and hands it back around the reaction.
type asyncTracker VM

// callToken stands for one call and one value of its [asyncContext]. It is made
// when the first such reaction is registered.
type callToken struct {
	call    uint64
	context goja.Value
	marker  bool
}

// Grab returns the token of the running script.
func (t *asyncTracker) Grab() any {
	var value goja.Value
	if c := t.context; c != nil {
		if c.marking {
			return &callToken{t.call, c.queued, true}
		}
		value = c.current
	}
	if t.token == nil || t.token.call != t.call || t.token.context != value {
		t.token = &callToken{call: t.call, context: value}
	}
	return t.token
}

// Resumed is called before a reaction runs.
func (t *asyncTracker) Resumed(token any) {
	from, ok := token.(*callToken)
	t.foreign = ok && from.call != t.call
	switch c := t.context; {
	case c == nil:
	case !ok || t.foreign:
		c.enter(nil)
	case from.marker:
		c.ambient = from.context
		c.mark(nil)
	default:
		c.enter(from.context)
	}
}

// Exited is called after a reaction has run.
func (t *asyncTracker) Exited() {
	t.foreign = false
	if c := t.context; c != nil {
		c.current = c.ambient
	}
}
