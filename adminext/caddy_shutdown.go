package adminext

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/web/drain"
)

const (
	// exitGrace is how long an admin request, such as the download of a backup, may delay Caddy's exit.
	exitGrace = 6 * time.Second
	// tailGrace is used instead of exitGrace for /dgate/tail streams, which never finish on their own.
	tailGrace = 200 * time.Millisecond
)

// serveUntil serves a request, and limits how long the request may delay a shutdown. The closing context is canceled
// when the server stops accepting connections. viaSite is true if the request arrived at a [Site].
//
// A config reload does not interrupt requests, except for /dgate/tail streams served by a [Site]. Those clients are
// told to reconnect, so that they are authenticated against the new configuration.
func (h *Handler) serveUntil(closing context.Context, viaSite bool, w http.ResponseWriter, r *http.Request) {
	grace := exitGrace
	shouldInterrupt := caddy.Exiting
	segments, _ := splitPath(r.URL)
	isTail := pathEquals(segments, "tail")
	if isTail && viaSite {
		grace = 0
		shouldInterrupt = func() bool { return true }
	} else if isTail {
		grace = tailGrace
	}

	r, release := drain.CancelOnShutdown(closing, w, r, grace, shouldInterrupt)
	defer release()
	h.ServeHTTP(w, r)

	streamed := isTail && viaSite && w.Header().Get("Content-Type") == "application/x-ndjson"
	endedByReload := streamed && closing.Err() != nil && !caddy.Exiting()
	if endedByReload {
		_, _ = io.WriteString(w, `{"reconnect":true}`+"\n") // the client may be gone
	}
}
