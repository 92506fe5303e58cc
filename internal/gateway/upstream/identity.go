package upstream

import (
	"context"
	"maps"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// Identity provides the values of identity headers.
type Identity interface {
	// Field returns the value for an entry of a service's identityHeaders, or "".
	Field(name string) string
}

type identityKey struct{}

// WithIdentity returns a context whose requests to services are made on behalf of who. Others are anonymous.
func WithIdentity(ctx context.Context, who Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, who)
}

// setIdentityHeaders replaces the service's identity headers in r, whoever has set them. It gives r another header,
// because the original may also go to another service.
func (s *Service) setIdentityHeaders(r *http.Request) {
	if s.IdentityHeaders == nil {
		return
	}
	header := make(http.Header, len(r.Header)+len(s.IdentityHeaders))
	maps.Copy(header, r.Header)
	r.Header = header
	who, known := r.Context().Value(identityKey{}).(Identity)
	for name, field := range s.IdentityHeaders {
		delete(header, name)
		if !known {
			continue
		}
		value := who.Field(field)
		// HTTP drops spaces at either end, which would turn the user "ada " into "ada".
		if value != "" && strings.Trim(value, " \t") == value && httpguts.ValidHeaderFieldValue(value) {
			header[name] = []string{value}
		}
	}
}
