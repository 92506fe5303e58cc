package headers

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// operation is what an edit does. It is also the second half of an option's name, as in request_set.
type operation string

const (
	opRemove operation = "remove"
	opSet    operation = "set"
	opAdd    operation = "add"
)

// edit is one change to a header.
type edit struct {
	operation     operation
	name, value   string // the name is in canonical form
	removeWithNil bool   // the server would supply its own value for an absent header
}

// edits are the changes to one message, in order.
type edits []edit

// newEdits validates the options for one side, which is "request" or "response", and returns their edits: first the
// removals, then the replacements, then the additions.
func newEdits(side string, removed []string, replaced, added map[string]string) (edits, error) {
	var list edits
	for _, name := range removed {
		list = append(list, edit{operation: opRemove, name: name})
	}
	for _, name := range slices.Sorted(maps.Keys(replaced)) {
		list = append(list, edit{operation: opSet, name: name, value: replaced[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(added)) {
		list = append(list, edit{operation: opAdd, name: name, value: added[name]})
	}

	seenInSet := map[string]bool{}
	for i := range list {
		e := &list[i]
		e.name = http.CanonicalHeaderKey(e.name)
		// net/http adds these two response headers unless the map has them with a nil value.
		e.removeWithNil = side == "response" && (e.name == "Content-Type" || e.name == "Date")

		option := side + "_" + string(e.operation)
		if problem := e.describeProblem(side); problem != "" {
			return nil, policy.OptionError(option, "cannot have the header %q: %s", e.name, problem)
		}
		if e.operation == opSet {
			if seenInSet[e.name] {
				return nil, policy.OptionError(option, "has %s twice; put the second value in %s_add", e.name, side)
			}
			seenInSet[e.name] = true
		}
	}
	return list, nil
}

// framingHeaders lists the headers that belong to a connection, or delimit a message.
var framingHeaders = []string{
	"Connection", "Content-Length", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
}

// setByProxy lists the request headers whose edits the proxy would overwrite.
var setByProxy = []string{"Host", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

// describeProblem says why an edit cannot work, or returns "". It leaves out the value, which may be a credential.
func (e *edit) describeProblem(side string) string {
	switch {
	case !httpguts.ValidHeaderFieldName(e.name), strings.Contains(e.name, "*"):
		return "write a name such as X-Env, without spaces, colons or wildcards"
	case !httpguts.ValidHeaderFieldValue(e.value):
		return "remove line breaks and other control characters from its value"
	case slices.Contains(framingHeaders, e.name):
		return "the server manages it for each connection"
	case side == "request" && slices.Contains(setByProxy, e.name):
		return "the proxy sets it after all steps; use the service's proxy.headers.request"
	case side == "request" && strings.HasPrefix(e.name, "X-Dgate-"):
		return "that prefix is the gateway's; to send no such headers, set the service's hideDGateHeaders"
	}
	return ""
}

func (list edits) apply(h http.Header) {
	for _, e := range list {
		switch {
		case e.operation == opSet:
			h[e.name] = []string{e.value}
		case e.operation == opAdd:
			h[e.name] = append(slices.Clip(h[e.name]), e.value) // a cache may share the slice with other responses
		case e.removeWithNil:
			h[e.name] = nil
		default:
			delete(h, e.name)
		}
	}
}
