package adminext

import (
	"net/url"
	"regexp"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

var tokenHashSyntax = regexp.MustCompile(`^[0-9a-f]{64}$`)

// parseCanaryShares parses the parameter canary. With a token, it also accepts a single share of 0, which only the
// requests with that token get.
func parseCanaryShares(query url.Values) ([]float64, error) {
	list := query.Get("canary")
	share, err := parsePercentage(list)
	if err != nil || share > 0 || query.Get("tokenHash") == "" {
		return parseShares(list)
	}

	if query.Get("step") != "" {
		return nil, resource.Errorf(
			resource.BadRequest, "a canary with a share of 0 is never promoted automatically, so omit step",
		)
	}
	return []float64{0}, nil
}

// parseTokenParams parses tokenHash and hold into record.
func parseTokenParams(query url.Values, record *candidate.Record) error {
	record.TokenHash = query.Get("tokenHash")
	record.ClearsToken = query.Has("tokenHash") && record.TokenHash == ""

	// The message omits the value, which may be the token itself.
	if record.TokenHash != "" && !tokenHashSyntax.MatchString(record.TokenHash) {
		return resource.Errorf(
			resource.BadRequest, "tokenHash must be the SHA-256 digest of the token, as 64 lowercase hex digits",
		)
	}
	if record.TokenHash == candidate.HashToken("") { // as from an unset variable in a script
		return resource.Errorf(resource.BadRequest, "tokenHash is the digest of an empty token: use a random one")
	}

	if !query.Has("hold") {
		return nil
	}
	hold, err := parseDurationParam(query, "hold")
	record.HoldUntil = time.Now().Add(hold).UTC()
	return err
}
