package adminext

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/drain"
)

// exitGrace is how long an admin request, such as the download of a backup, may delay Caddy's exit.
const exitGrace = 6 * time.Second

// serveUntil serves a request of a server that has stopped accepting connections once closing is done. A tail ends
// then, also in a reload, where its client is told to reconnect and so passes the new configuration's
// authentication. Other requests outlive a reload.
func (h *Handler) serveUntil(closing context.Context, w http.ResponseWriter, r *http.Request) {
	grace, due := exitGrace, caddy.Exiting
	segments, _ := splitPath(r.URL)
	tail := has(segments, "tail")
	if tail {
		grace, due = 0, func() bool { return true }
	}
	r, release := drain.Limit(closing, w, r, grace, due)
	defer release()
	h.ServeHTTP(w, r)
	if tail && closing.Err() != nil && !caddy.Exiting() && w.Header().Get("Content-Type") == "application/x-ndjson" {
		_, _ = io.WriteString(w, `{"reconnect":true}`+"\n") // the client may be gone
	}
}
