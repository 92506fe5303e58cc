package grpcweb

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// A call that fails at once has only a header, with both its status and its metadata. The status moves to the last
// frame, and Google's client looks for the metadata only there. So that client gets a copy of it in the frame.

// needsMetadataInFrame reports whether the client may be Google's. Others, such as Connect, join the header and the
// frame, and would have each value twice. With its option suppressCorsPreflight, Google's sends no X-User-Agent.
func needsMetadataInFrame(r *http.Request) bool {
	client := r.Header.Get("X-User-Agent")
	return client == "" || strings.HasPrefix(client, "grpc-web-javascript/")
}

// watchUpstream sets w.metadata from the upstream's response, before hooks and steps can add to its header.
func (w *writer) watchUpstream(state *request.State) (stop func()) {
	outer := state.OnResult
	state.OnResult = func(res *http.Response, err error) {
		if outer != nil {
			outer(res, err)
		}

		w.metadata = nil
		if err == nil && res.Header["Grpc-Status"] != nil {
			w.metadata = res.Header.Clone()
			w.metadata.Del("Set-Cookie") // browsers hide it from scripts
		}
	}
	return func() { state.OnResult = outer }
}

// copyMetadata adds the upstream's metadata to w.trailers, except for values that a hook or step has removed from the
// header.
func (w *writer) copyMetadata() {
	sent := w.Header()
	for key, values := range w.metadata {
		name := strings.ToLower(key)
		for _, value := range values {
			if slices.Contains(sent[key], value) {
				w.trailers[name] = append(w.trailers[name], value)
			}
		}
	}
}
