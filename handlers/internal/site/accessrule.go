package site

import (
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Access is the strictest rule that a request passes on its way to a handler.
type Access struct {
	Level Level
	Rule  string // for messages
}

// Level says how many clients a rule keeps out. A stricter level is greater.
type Level int

// The levels of access.
const (
	Open      Level = iota
	DenyList        // the rule rejects some clients, such as crawlers, and admits the rest
	AllowList       // the rule admits only some, as a login does
)

// AccessTo returns the rule that protects the last of the stops, which are the handlers that a request meets on its way
// through a site.
func AccessTo(stops []Stop) Access {
	target := stops[len(stops)-1]
	if checksAddress(clientPartsRead(target.blocks)) {
		return Access{Level: AllowList, Rule: "a matcher on the client's address"}
	}

	var strictest Access
	for _, stop := range stops[:len(stops)-1] {
		if level := stop.protectionOf(target); level > strictest.Level {
			strictest = Access{Level: level, Rule: stop.Name()}
		}
	}
	return strictest
}

// protectionOf returns how strictly the handler at s restricts the requests that go on to target.
func (s Stop) protectionOf(target Stop) Level {
	if !s.IsReachable {
		return Open
	}

	unsharedBlocks, inOtherHandleBlock := s.blocksApartFrom(target)
	switch s.Role {
	case Login, Plugin:
		// A plugin counts as a login, because it may be a firewall. Neither applies to the target's requests if it is
		// in another handle block.
		if inOtherHandleBlock {
			return Open
		}
		return AllowList

	case Response:
		// A response keeps clients out if its matchers check the client's address, or if they check something else
		// about the client and the response is a rejection. A reply to a CORS preflight, for example, keeps no client
		// out.
		clientParts := clientPartsRead(unsharedBlocks)
		keepsOut := checksAddress(clientParts) || (clientParts != 0 && s.rejects())
		if !keepsOut {
			return Open
		}
		if slices.ContainsFunc(unsharedBlocks, excludesClients) {
			return AllowList
		}
		return DenyList

	default:
		return Open
	}
}

// excludesClients reports whether a block is for all but some clients, as with "not remote_ip 10.0.0.0/8".
func excludesClients(b block) bool {
	for _, matcher := range slices.Concat(b.route.MatcherSets...) {
		if not, ok := matcher.(*caddyhttp.MatchNot); ok && len(nonURLMatchers(not.MatcherSets)) > 0 {
			return true
		}
	}
	return false
}

// checksAddress reports whether matchers are known to read the client's address.
func checksAddress(parts policyinfo.Parts) bool { return parts&policyinfo.Client != 0 }
