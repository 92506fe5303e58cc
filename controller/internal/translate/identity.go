package translate

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
)

// nonIdentityHeaders are never removed as identity headers, because they are credentials or belong to the protocol.
var nonIdentityHeaders = []string{
	"Authorization", "Proxy-Authorization", "Cookie", "X-Api-Key",
	"Connection", "Content-Length", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
}

// headerUse lists request headers by what steps do with them. A guard is a step that admits only some clients.
type headerUse struct {
	identity    []string // a guard sets them, to tell the backend who the client is
	overwritten []string // a step replaces or removes the client's value
	credentials []string // a guard reads them
}

// add records the headers that the steps set, overwrite or read as credentials.
func (u *headerUse) add(steps ...fields) {
	for _, step := range steps {
		for policy, value := range step {
			options, _ := value.(fields)
			u.addPolicy(policy, options, step["when"] != nil)
		}

		// This is the controller's own step for external authentication.
		if call, ok := step["options"].(authCall); ok {
			// Copy names the auth server's response headers that go to the backend.
			u.identity = append(u.identity, headerNames(call.Copy)...)
		}
	}
}

// addPolicy records the headers that the options of one policy name.
func (u *headerUse) addPolicy(policy string, options fields, isConditional bool) {
	switch policy {
	case "key-auth", "jwt", "oidc", "authenticate":
		u.identity = append(u.identity, headerNames(options["headers"])...)
		u.credentials = append(u.credentials, headerNames(options["key_header"])...)
	case "auth":
		var methods []fields
		_ = json.Unmarshal(encode(options["any"]), &methods) // DGate rejects other shapes
		u.add(methods...)
	case "headers":
		if !isConditional { // a conditional step may leave the client's value
			u.overwritten = append(u.overwritten, headerNames(options["request_set"])...)
			u.overwritten = append(u.overwritten, headerNames(options["request_remove"])...)
		}
	}
}

// headerNames reads an option that is a name, a list of names, or an object with names as its keys.
func headerNames(option any) (names []string) {
	var object fields
	if name, ok := option.(string); ok {
		names = []string{name}
	} else if data := encode(option); json.Unmarshal(data, &names) != nil && json.Unmarshal(data, &object) == nil {
		names = slices.Sorted(maps.Keys(object))
	}

	for i, name := range names {
		names[i] = http.CanonicalHeaderKey(name)
	}
	return names
}

// recordIdentityHeaders records the headers that a rule's guards send to its Services. An invalid rule counts too,
// because its Services still trust those headers.
func (g *gateway) recordIdentityHeaders(a *action) {
	var use headerUse
	use.add(a.Use...)
	for _, share := range a.Split {
		use.add(share.Use...)
	}

	for _, name := range use.identity {
		isKept := slices.Contains(nonIdentityHeaders, name) || slices.Contains(headersSetByProxy, name)
		if isKept || !placeholderSafeName.MatchString(name) { // only plain header names are handled
			continue
		}
		for _, service := range a.backends {
			g.identityHeaders[service] = appendUnique(g.identityHeaders[service], name)
		}
	}
}

// protectIdentityHeaders adds a step that removes the headers which the guard of another rule sets for the same
// Service. DGate cannot know those that the module for external authentication copies, and nodes of the previous
// release remove none.
func (g *gateway) protectIdentityHeaders() {
	for _, draft := range g.drafts {
		if names := g.forgeableHeaders(draft.action); len(names) > 0 {
			protected := *draft.action
			protected.Use = append([]fields{{"headers": fields{"request_remove": names}}}, protected.Use...)
			draft.actionJSON = encode(protected)
		}
	}
}

// forgeableHeaders returns the identity headers of an action's Services that its own steps and the Gateway's neither
// set, remove, nor read as credentials.
func (g *gateway) forgeableHeaders(a *action) (names []string) {
	for _, service := range a.backends {
		names = append(names, g.identityHeaders[service]...)
	}
	if names == nil {
		return nil
	}

	// A request runs the steps of only one share of a split, so the headers that a share sets or removes are not safe.
	var use, shareUse headerUse
	use.add(g.steps...)
	use.add(a.Use...)
	for _, share := range a.Split {
		shareUse.add(share.Use...)
	}

	safe := slices.Concat(use.identity, use.overwritten, use.credentials, shareUse.credentials)
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(safe, name) })
}
