package idempotency

import (
	"bytes"
	"maps"
	"net/http"
	"strconv"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// These are what the client reads.
const (
	otherRequestMessage = "The Idempotency-Key has been used with another method, URL or body. " + mayHaveRunMessage
	// It does not say which part differs, because that would tell one client about the request of another.
	otherClientMessage = "The credentials differ from those of the first request with this Idempotency-Key, " +
		"as when a cookie has changed, or that request had another method, URL or body. " + mayHaveRunMessage
	mayHaveRunMessage = "The first request may have been executed, so check that before you use a new key."

	runningMessage = "The first request with this Idempotency-Key is still running. Try again."
	unknownMessage = "The result of the first request with this Idempotency-Key is unknown. " +
		"It may have been executed, so it is not sent again."
	tooLargeMessage = "The first request with this Idempotency-Key got this status. " +
		"Its response was too large to be stored."
)

// serveRepetition responds to a request whose key the request with the outcome first has claimed.
func serveRepetition(w http.ResponseWriter, r *http.Request, fingerprint []byte, first *outcomes.Outcome) error {
	isOtherRequest := first.Fingerprint != nil && !bytes.Equal(first.Fingerprint, fingerprint)
	switch {
	case isOtherRequest && userOf(r) == "": // only then does the fingerprint cover the credentials
		return reject(w, r, http.StatusUnprocessableEntity, otherClientMessage)
	case isOtherRequest:
		return reject(w, r, http.StatusUnprocessableEntity, otherRequestMessage)
	case first.IsRunning():
		w.Header().Set("Retry-After", "1")
		return reject(w, r, http.StatusConflict, runningMessage)
	case first.Response == nil:
		return reject(w, r, http.StatusBadGateway, unknownMessage)
	}

	if first.Response.IsTooLarge {
		w.Header().Set(replayedHeader, "true")
		request.WriteProblemWith(w, r, first.Response.Status, tooLargeMessage)
	} else {
		replay(w, first.Response)
	}
	return nil
}

// replay sends a stored response. Its writes fail only if the client has left.
func replay(w http.ResponseWriter, stored *outcomes.Response) {
	header := w.Header()
	maps.Copy(header, stored.Header)
	header.Set(replayedHeader, "true")
	if len(stored.Trailer) == 0 && len(stored.Body) > 0 {
		header.Set("Content-Length", strconv.Itoa(len(stored.Body)))
	}

	w.WriteHeader(stored.Status)
	if len(stored.Body) > 0 {
		_, _ = w.Write(stored.Body) //nolint:gosec // it is the upstream's own response, with its type
	}
	httpmsg.WriteTrailers(w, stored.Trailer)
}
