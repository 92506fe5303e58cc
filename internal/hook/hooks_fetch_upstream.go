package hook

import (
	"errors"
	"net/url"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// Target is what fetchUpstream has chosen. At most one field is set.
type Target struct {
	Service string
	URL     *url.URL
	// Preferred lists the addresses of the service that may get the request, best first. An empty list differs from
	// nil.
	Preferred []string
}

// Chosen reports whether a field is set.
func (t Target) Chosen() bool { return t.Service != "" || t.URL != nil || t.Preferred != nil }

// FetchUpstream runs the fetchUpstream hook, which may return a service, a URL or a list of addresses. The target is
// empty if the hook returns nothing, or responds to the request itself.
func (s *Scope) FetchUpstream(vm *js.VM) (target Target, _ error) {
	err := s.runHook(vm, FetchUpstream, func(f *frame, result goja.Value) (err error) {
		if err := f.respondIfResponse(result); err != nil {
			return err
		}
		responded := s.headerWritten || s.status != 0 || f.streaming != nil
		if responded || native.IsNullish(result) {
			return nil
		}
		target, err = f.parseTarget(result)
		return err
	})
	if err != nil {
		return Target{}, err
	}

	// If the hook has only set a status, that becomes the response.
	const noFallbackStatus = 0
	if responded := s.sendPendingStatus(noFallbackStatus); responded {
		return Target{}, nil
	}
	return target, nil
}

// urlParts is a set of parts of the request's URL.
type urlParts uint8

const (
	urlPath     urlParts = 1 << iota
	urlWildcard          // the end of the path, which the route's * has matched
	urlQuery
)

// noteURLRead records that a script has read parts of the request's URL, and so may copy them to a [Target.URL].
func (f *frame) noteURLRead(parts urlParts) { f.scope.info.State.urlRead |= parts }

// CopiedTo reports whether scripts have copied the request's path to a URL, and whether they may have copied its query.
//
// That the URL ends with what stripPath leaves is not enough. For the route /{bucket}/*, a hook may return
// /buckets/logs, and the request /logs/logs must then reach the object, not the bucket.
func (s *Scope) CopiedTo(target *url.URL) (path, query bool) {
	if target == nil {
		return false, false
	}

	read := s.info.State.urlRead
	hasPath := read&urlPath != 0 && strings.HasSuffix(target.Path, s.r.URL.Path)
	return hasPath || read&urlWildcard != 0, read&urlQuery != 0
}

// parseTarget converts the value that fetchUpstream has returned: a list of addresses, a service or a URL.
func (f *frame) parseTarget(result goja.Value) (Target, error) {
	if list, ok := result.(*goja.Object); ok && jsjson.ClassName(list) == "Array" {
		addresses, err := f.preferredAddresses(list)
		return Target{Preferred: addresses}, err
	}
	if name := fetch.ServiceName(result); name != "" {
		return Target{Service: name}, nil
	}
	u, err := targetURL(result)
	return Target{URL: u}, err
}

// urlText returns the text of a string or a URL object.
func urlText(v goja.Value) (string, bool) {
	if goja.IsString(v) {
		return v.String(), true
	}
	if obj, ok := v.(*goja.Object); ok && obj.Get("href") != nil {
		return obj.Get("href").String(), true
	}
	return "", false
}

// targetURL parses a return value of fetchUpstream as a URL. The scheme defaults to http.
func targetURL(v goja.Value) (*url.URL, error) {
	raw, ok := urlText(v)
	if !ok {
		return nil, errors.New(
			"fetchUpstream returned " + native.TypeName(v) + ", expected a URL, service(name) or nothing",
		)
	}

	raw = strings.TrimSpace(raw)
	if raw == "" {
		return nil, errors.New("fetchUpstream returned no URL")
	}
	if !strings.Contains(raw, "://") {
		raw = "http://" + raw
	}

	u, err := url.Parse(raw)
	if err != nil {
		return nil, err
	}

	switch u.Scheme {
	case "http", "https", "h2c", "ws", "wss":
	default:
		return nil, errors.New(
			"fetchUpstream returned a URL with scheme " + u.Scheme + ", expected http, https, h2c, ws or wss",
		)
	}
	if u.Hostname() == "" {
		return nil, errors.New("fetchUpstream returned a URL without a host")
	}
	return u, nil
}
