package upstream

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ForReplay returns a copy of the service for a rehearsal. It has no health state and no credentials, and its own counters.
func (s *Service) ForReplay() *Service {
	own := *s
	own.turn, own.Stats, own.replayed, own.pool = new(atomic.Uint32), new(Stats), true, new(atomic.Pointer[pool])
	configured := &pool{proxied: s.proxied}
	for _, t := range s.targets {
		plain := *t
		plain.auth = nil
		configured.targets = append(configured.targets, &plain)
	}
	own.pool.Store(configured)
	return &own
}

// Replay is [Exchange.RoundTrip] for a rehearsal. It gives respond the request for the first upstream, and makes no other
// attempt.
func (x *Exchange) Replay(req *http.Request, respond func(*http.Request) (*http.Response, error)) (*http.Response, error) {
	x.take(x.targets[0], false)
	res, err := respond(x.request(req.Context(), req, false))
	if err != nil {
		err = x.describe(err)
		x.conclude(verdict{outcome: tail.Upstream, fault: &Fault{URL: x.target.label(), Err: err}})
		return nil, err
	}
	x.conclude(x.judgeStatus(res.StatusCode))
	return res, x.modify(res)
}

// Upstreams are the addresses that the exchange can choose from.
func (x *Exchange) Upstreams() []string {
	all := map[string]bool{}
	for _, t := range x.targets {
		all[t.Scheme+"://"+t.Dial] = true
	}
	return slices.Sorted(maps.Keys(all))
}

// Settings are the fields of the service that can change a response without showing in the request, by name. A field
// that is added to services is among them unless it is excluded here.
func (x *Exchange) Settings() (map[string]string, error) {
	s := x.Service
	var fields map[string]json.RawMessage
	data, err := resource.Encode(s.Resource)
	if err == nil {
		err = json.Unmarshal(data, &fields)
	}
	all := map[string]string{}
	for name, value := range fields {
		all[name] = string(value)
	}
	for _, name := range [...]string{"name", "namespace", "tags", "use", "hideDGateHeaders", "disableQueryParams", "literalPaths", "urls", "proxy"} {
		delete(all, name)
	}
	if proxy, ok := fields["proxy"]; ok {
		all["proxy settings"] = string(proxy)
	}
	if x.targets[0].Transport.Scripted {
		delete(all, "credential")
		delete(all, "clientCertificate")
		return all, err
	}
	if len(s.Resource.URLs) > 1 { // the request shows only the first
		all["urls"] = string(fields["urls"])
	}
	if s.auth != nil && s.auth.overlay != nil && slices.ContainsFunc(CredentialKeys(s.Resource), s.auth.overlay.Changes) {
		all["secret"] = "changed"
	}
	return all, err
}
