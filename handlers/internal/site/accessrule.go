package site

import "github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"

// AccessRule names a rule that keeps some clients from the last of the stops, or returns "" if there is none.
func AccessRule(stops []Stop) string {
	target := stops[len(stops)-1]
	if checksAddress(clientParts(target.blocks)) {
		return "a matcher on the client's address"
	}

	for _, stop := range stops[:len(stops)-1] {
		if !stop.Reached {
			continue
		}

		own, isAlternative := stop.apartFrom(target)
		switch stop.Role {
		case Login, Plugin:
			if !isAlternative {
				return stop.Name()
			}
		case Response:
			// A response by header that is no refusal, as to a CORS preflight, keeps no client out.
			parts := clientParts(own)
			if checksAddress(parts) || (parts != 0 && stop.rejects()) {
				return stop.Name()
			}
		default:
		}
	}
	return ""
}

// checksAddress reports whether matchers are known to read the client's address.
func checksAddress(parts policyinfo.Parts) bool { return parts&policyinfo.Client != 0 }
