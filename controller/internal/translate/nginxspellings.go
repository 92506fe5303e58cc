package translate

import (
	"reflect"
	"slices"
	"strings"
)

// nginx merges slashes and decodes %2F before it picks a path. Users rely on that when they hide /metrics by sending it
// to another Service. DGate matches a path as it was sent, and rejects another spelling only if that would avoid a step
// of the path's owner. So such a path gets a step of its own, which does nothing.

// stepsRejectingOtherSpellings returns a step that does nothing for this path and for each wider path that contains
// it, as far as they need one. Without the steps of the wider paths, a request could be rejected because one of its
// spellings belongs to them.
func (p *nginxPath) stepsRejectingOtherSpellings() (steps []fields) {
	if p.host.usesRegex { // expressions see the path as nginx does
		return nil
	}

	var paths []string
	for _, other := range p.host.paths {
		if p.isBelow(other) && other.interruptsWiderPath() {
			paths = appendUnique(paths, other.foldedPath())
		}
	}
	slices.Sort(paths)

	for _, path := range paths {
		// request_body could reject a request, but is no guard. Without options, it changes nothing.
		steps = append(steps, caddyStep("request_body # rejects other spellings of path %s", digestOf(path).shortHex()))
	}
	return steps
}

// interruptsWiderPath reports whether the path lies within another of its host that has another backend.
func (p *nginxPath) interruptsWiderPath() bool {
	return slices.ContainsFunc(p.host.paths, func(wider *nginxPath) bool {
		return wider.foldedPath() != p.foldedPath() && p.isBelow(wider) && !p.hasBackendOf(wider)
	})
}

func (p *nginxPath) hasBackendOf(other *nginxPath) bool {
	return p.ingress.Namespace == other.ingress.Namespace && reflect.DeepEqual(p.Backend, other.Backend)
}

// isBelow reports whether the path begins with another, or is the same.
func (p *nginxPath) isBelow(other *nginxPath) bool {
	return strings.HasPrefix(p.foldedPath(), other.foldedPath())
}

// foldedPath returns the path in lower case, and without a trailing slash.
func (p *nginxPath) foldedPath() string { return strings.ToLower(strings.TrimRight(p.Path, "/")) }
