package rollout

import (
	"net/http"
	"strconv"

	"github.com/caddyserver/caddy/v2"
	"github.com/google/uuid"

	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
)

// replayReplacer returns a replacer whose time and request id are the same in all replays of a request.
func replayReplacer(start *rehearsal.Start) *caddy.Replacer {
	repl := caddy.NewEmptyReplacer() // Caddy's global placeholders would win over later ones
	repl.Map(func(key string) (any, bool) {
		switch key {
		case "time.now":
			return start.Time, true
		case "time.now.http":
			return start.Time.UTC().Format(http.TimeFormat), true
		case "time.now.unix":
			return strconv.FormatInt(start.Time.Unix(), 10), true
		case "time.now.unix_ms":
			return strconv.FormatInt(start.Time.UnixMilli(), 10), true
		case "http.request.uuid":
			return uuid.NewSHA1(uuid.Nil, []byte(start.Seed)).String(), true
		}
		return nil, false
	})
	repl.Map(caddy.NewReplacer().Get)
	return repl
}
