package hook

import (
	"errors"
	"net/url"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Target is what fetchUpstream has chosen. At most one field is set.
type Target struct {
	Service string
	URL     *url.URL
}

// FetchUpstream runs the fetchUpstream hook. It chooses nothing if it returns nothing, or responds to the request.
func (s *Scope) FetchUpstream(vm *js.VM) (target Target, _ error) {
	err := s.call(vm, FetchUpstream, func(f *frame, v goja.Value) (err error) {
		if err := f.respond(v); err != nil {
			return err
		}
		if responded := s.wrote || s.status != 0 || f.pumped != nil; responded || native.Missing(v) {
			return nil
		}
		if target.Service = fetch.ServiceName(v); target.Service == "" {
			target.URL, err = targetURL(v)
		}
		return err
	})
	if err != nil || s.settle(0) {
		return Target{}, err
	}
	return target, nil
}

// targetURL parses a return value of fetchUpstream.
func targetURL(v goja.Value) (*url.URL, error) {
	var raw string
	switch obj, ok := v.(*goja.Object); {
	case goja.IsString(v):
		raw = v.String()
	case ok && obj.Get("href") != nil:
		raw = obj.Get("href").String()
	default:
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
