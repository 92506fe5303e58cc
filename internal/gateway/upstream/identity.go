package upstream

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// Identity provides the values of identity headers.
type Identity interface {
	// Field returns the value for an entry of a service's identityHeaders, or "".
	Field(name string) string
	// Items returns that value as a new list.
	Items(name string) []string
}

type identityKey struct{}

// WithIdentity returns a context whose requests to services are made on behalf of who. Requests with other contexts are
// anonymous.
func WithIdentity(ctx context.Context, who Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, who)
}

// setIdentityHeaders sets the headers that tell the service who the client is, and removes any values that they had. It
// works on a copy of r's header, because the original may also go to another service.
func (x *Exchange) setIdentityHeaders(r *http.Request) {
	service := x.Service
	if service.IdentityHeaders == nil {
		return
	}

	header := make(http.Header, len(r.Header)+len(service.IdentityHeaders))
	maps.Copy(header, r.Header)
	r.Header = header

	identity, authenticated := r.Context().Value(identityKey{}).(Identity)
	for name, entry := range service.IdentityHeaders {
		delete(header, name)
		if !authenticated {
			continue
		}

		var value string
		// Join is the separator for a claim that is a list.
		if entry.Join == "" {
			value = identity.Field(entry.Claim)
		} else {
			value = x.joinItems(name, identity.Items(entry.Claim), entry.Join)
		}

		// A value with spaces at either end is left out, because HTTP drops them, which would turn the user "ada " into
		// "ada".
		if value != "" && strings.Trim(value, " \t") == value && httpguts.ValidHeaderFieldValue(value) {
			header[name] = []string{value}
		}
	}
}

// joinItems joins the items of a claim into a header value. It omits those that contain the separator or have outer
// spaces, because an upstream would misread them. The warning does not quote them, because claims are personal data.
func (x *Exchange) joinItems(header string, items []string, join string) string {
	separator := cmp.Or(strings.TrimSpace(join), join)
	kept := slices.DeleteFunc(items, func(item string) bool {
		return strings.Contains(item, separator) || strings.TrimSpace(item) != item
	})

	if service := x.Service.Resource; len(kept) < len(items) && x.pools.Traffic != nil {
		subject := event.Subject{Namespace: service.Namespace, Task: "identityHeaders", Name: service.Name}
		x.pools.Traffic.Events.Warn(subject, "a list omits an item with its separator or with outer spaces", header)
	}
	return strings.Join(kept, join)
}
