package state

import (
	"slices"
	"strings"
)

// A document that a script passes is often spread from another object, and so has harmless extra properties. This file
// refuses only those that were meant to change the call.

// documentProperties are the properties that the functions read from a document.
var documentProperties = []string{
	"id", "collection", "namespace", "data", "expiresAt", "increment", "delete", "ifVersion",
}

// expiryNames are what other stores call the expiry, in the form that [foldName] returns.
var expiryNames = []string{"ttl", "expires", "expiry", "expiration", "expirationttl", "expiresin", "expireat"}

// foldName removes the differences of letter case and underscores from a name.
func foldName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// refuseMisspellings throws if a document has one of documentProperties only in another spelling, such as ifversion.
func (p properties) refuseMisspellings() properties {
	for _, key := range p.obj.Keys() {
		if slices.Contains(documentProperties, key) {
			continue
		}

		folded := foldName(key)
		for _, name := range documentProperties {
			if strings.EqualFold(name, folded) && p.get(key) != nil && p.obj.Get(name) == nil {
				p.vm.ThrowType("%s: unknown property %s; did you mean %s?", p.what, key, name)
			}
		}
	}
	return p
}

// refuseOtherExpiry throws if a document without expiresAt has a property such as ttl, because it would never expire.
func (p properties) refuseOtherExpiry() {
	if p.obj.Get("expiresAt") != nil {
		return
	}

	for _, key := range p.obj.Keys() {
		if slices.Contains(expiryNames, foldName(key)) && p.get(key) != nil {
			p.vm.ThrowType("%s: unknown property %s: set expiresAt to a Date", p.what, key)
		}
	}
}
