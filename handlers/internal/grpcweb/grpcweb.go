// Package grpcweb implements the policy grpc-web. gRPC-Web has the messages of gRPC, so they pass unread. It differs in
// its content types, in having the trailers at the end of the body, and in an optional base64 encoding.
package grpcweb

import (
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// The media types. Each may be followed by the format of the messages, such as +proto.
const (
	nativeType = "application/grpc"
	binaryType = "application/grpc-web"
	textType   = "application/grpc-web-text"
)

// GRPCWeb lets browsers call a gRPC service. It translates gRPC-Web calls, in binary or text, and passes other requests
// unchanged. The service needs an h2c:// or https:// URL.
type GRPCWeb struct{}

// Spec describes the policy grpc-web.
func Spec() policy.Spec {
	return policy.Spec{
		Name:    "grpc-web",
		Example: "grpc-web: {}",
		New:     func(*policy.Env) policy.Handler { return new(GRPCWeb) },
		Traits: policy.Traits{
			Guard:     policy.NoGuard,
			Exclusive: true,
			CacheSafe: true,
			Rehearsal: policy.Run,
		},
	}
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (*GRPCWeb) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	contentType := r.Header.Get("Content-Type")
	media, format := splitType(contentType)
	if r.Method != http.MethodPost || (media != binaryType && media != textType) {
		return next.ServeHTTP(w, r)
	}

	accepted, _ := splitType(r.Header.Get("Accept"))
	out := newWriter(w, format, media == textType || accepted == textType)

	// Caddy's placeholders would not follow a copy, so the request is changed in place. It gets its own type back,
	// because that decides the format of an error.
	defer func() { r.Header.Set("Content-Type", contentType) }()
	r.Header.Set("Content-Type", nativeType+format)
	r.Header.Set("Te", "trailers")

	// Like a native call, it has no length, so that nothing buffers or resends it.
	r.Header.Del("Content-Length")
	r.ContentLength = -1
	r.GetBody = nil
	if media == textType {
		r.Body = &textBody{ReadCloser: r.Body}
	}

	if needsMetadataInFrame(r) {
		stopWatching := out.watchUpstream(request.StateOf(r))
		defer stopWatching()
	}

	if err := next.ServeHTTP(out, r); err != nil {
		return err
	}
	out.writeTrailers()
	return nil
}

// splitType splits a content type into a media type and a format such as "+proto", and drops its parameters.
func splitType(contentType string) (media, format string) {
	media, _, _ = strings.Cut(contentType, ";")
	media = strings.ToLower(strings.TrimSpace(media))
	if i := strings.IndexByte(media, '+'); i >= 0 {
		return media[:i], media[i:]
	}
	return media, ""
}
