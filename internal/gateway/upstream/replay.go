package upstream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ForReplay returns a copy of the service for a rehearsal, which replays live requests against a change (the candidate)
// without sending them. The copy has no health state and no credentials, and its own counters.
func (s *Service) ForReplay() *Service {
	clone := *s
	clone.original = s
	clone.roundRobinTurn = new(atomic.Uint32)
	clone.Stats = new(Stats)
	clone.isForReplay = true
	clone.pool = new(atomic.Pointer[pool])

	configuredPool := &pool{proxied: s.ownProxy}
	for _, t := range s.targets {
		target := *t
		target.auth = nil
		configuredPool.targets = append(configuredPool.targets, &target)
	}

	// Without a selection policy, targets are chosen by round robin, for which their order is irrelevant. Sorting them
	// keeps a mere reordering of the URLs from showing as a difference.
	if !bytes.Contains(s.Resource.Proxy, []byte(`"selection_policy"`)) {
		slices.SortFunc(configuredPool.targets, func(a, b *Target) int {
			return cmp.Compare(a.comparisonKey(), b.comparisonKey())
		})
	}

	clone.pool.Store(configuredPool)
	return &clone
}

// SentCredential returns the header value with which the service has last sent its credential, or "". A rehearsal hides
// it in reports, because a response may repeat it.
func (s *Service) SentCredential() string {
	if s == nil || s.auth == nil {
		return ""
	}
	if last := s.auth.lastRead.Load(); last != nil {
		return strings.Join(last.value, "")
	}
	return ""
}

// Replay is [Exchange.RoundTrip] for a rehearsal. It gives respond the request for the first upstream, and makes no
// other attempt.
func (x *Exchange) Replay(
	req *http.Request, respond func(*http.Request) (*http.Response, error),
) (*http.Response, error) {
	x.beginAttempt(x.targets[0], false /* isProbe */)
	res, err := respond(x.buildRequest(req.Context(), req, false /* keepHost */))
	if err != nil {
		err = x.withAddress(err)
		x.setOutcome(attemptResult{outcome: tail.Upstream, fault: &Fault{URL: x.target.label(), Err: err}})
		return nil, err
	}

	x.setOutcome(x.classifyStatus(res.StatusCode))
	return res, x.runResponseHooks(res)
}

// Upstreams returns the addresses that the exchange can choose from, sorted.
func (x *Exchange) Upstreams() []string {
	all := map[string]bool{}
	for _, t := range x.targets {
		all[t.Scheme+"://"+t.Dial] = true
	}
	return slices.Sorted(maps.Keys(all))
}

// comparisonKey returns a text by which targets can be compared. It leaves out their connection settings, their state,
// and the spelling of their URL.
func (t *Target) comparisonKey() string {
	clone := *t
	clone.Transport = TransportKey{}
	clone.Index = 0
	clone.url = ""
	clone.health = nil
	clone.baseline = nil
	clone.auth = nil
	clone.path = cmp.Or(clone.path, "/")
	return fmt.Sprintf("%v", clone)
}

// HeaderTimeout returns how long one attempt may wait for the response header, or 0 for no limit.
func (x *Exchange) HeaderTimeout() time.Duration {
	attempt := x.timeouts.attempt
	total := x.timeouts.total
	if headerTimeout := x.Service.settings.Transport.ResponseHeaderTimeout; headerTimeout != nil {
		attempt = time.Duration(*headerTimeout)
	}
	return min(cmp.Or(attempt, total), cmp.Or(total, attempt)) // the shorter of the two, where 0 means no limit
}

// SettingsToCompare returns the settings whose effects a replayed request does not show, so that a rehearsal can
// compare them directly. These are the compiled targets, and the fields of [Exchange.resourceToCompare].
//
// The settings in sending decide how requests are sent, and those in delivery how responses reach the client. In both,
// a key is a path with spaces, such as "service proxy transport".
func (x *Exchange) SettingsToCompare() (sending, delivery map[string]string, err error) {
	s := x.Service
	service := x.resourceToCompare()
	sending, delivery, err = splitSettings(&service)

	for _, t := range x.targets {
		if len(x.targets) > 1 { // the replayed request shows only the first target
			sending["service urls"] += t.comparisonKey()
		}
		for field, value := range reflect.ValueOf(t.Transport).Fields() {
			if !value.IsZero() {
				sending["connection setting "+field.Name] += fmt.Sprintln(t.Dial, value)
			}
		}
	}

	// Secrets are not compared. It is enough to know that the candidate changes one that the service sends.
	sendsCredentials := !x.targets[0].Transport.Scripted && s.auth != nil
	belongsToCandidate := sendsCredentials && s.auth.overlay != nil
	if belongsToCandidate && slices.ContainsFunc(CredentialKeys(s.Resource), s.auth.overlay.HasChangeOf) {
		sending["service secret"] = "changed"
	}
	return sending, delivery, err
}

// resourceToCompare returns a copy of the service's resource without the fields that need no direct comparison. It
// clears fields instead of selecting them, so that a new field is compared by default.
func (x *Exchange) resourceToCompare() resource.Service {
	service := *x.Service.Resource
	service.Project = ""

	// The replay shows the effects of these fields.
	service.Name = ""
	service.Namespace = ""
	service.Tags = nil
	service.Use = nil
	service.PreserveHost = resource.ToggleUnset
	service.HideDGateHeaders = false
	service.DisableQueryParams = false
	service.LiteralPaths = false

	// The compiled targets, which SettingsToCompare adds, contain these.
	service.URLs = nil
	service.HTTP2Only = false
	service.HTTP2Window = ""
	service.TLSSkipVerify = false
	service.ConnectTimeout = 0
	if x.targets[0].Transport.Scripted { // a script has chosen a URL outside the service, which gets no credentials
		service.Credential = nil
		service.ClientCertificate = ""
	}
	return service
}

// splitSettings divides the fields of a service into sending and delivery; see [Exchange.SettingsToCompare]. Both maps
// are non-nil, even with an error.
func splitSettings(service *resource.Service) (sending, delivery map[string]string, err error) {
	// Give each field of the service its own key in sending. The fields of its proxy object start out in delivery.
	data, encodeErr := resource.Encode(service)
	sending = map[string]string{"service": string(data)}
	delivery = map[string]string{}
	serviceErr := flattenObject(sending, "service", sending)
	proxyErr := flattenObject(sending, "service proxy", delivery)
	headersErr := flattenObject(delivery, "service proxy headers", delivery)

	nestedErr := addNestedDeliverySettings(delivery)

	// The parts of the proxy object that affect the request move to sending.
	for _, part := range [...]string{
		"load_balancing", "health_checks", "transport", "headers request", "stream_close_delay",
	} {
		if name := "service proxy " + part; delivery[name] != "" {
			sending[name] = delivery[name]
			delete(delivery, name)
		}
	}
	return sending, delivery, cmp.Or(encodeErr, serviceErr, proxyErr, headersErr, nestedErr)
}

// addNestedDeliverySettings gives some settings within the proxy's objects transport, health_checks and load_balancing
// their own keys in delivery. Those objects mainly affect sending, but these settings can fail requests to a working
// upstream, or set a cookie.
func addNestedDeliverySettings(delivery map[string]string) error {
	var err error
	nested := maps.Clone(delivery)
	for _, name := range [...]string{"transport", "health_checks", "load_balancing"} {
		flattenErr := flattenObject(nested, "service proxy "+name, nested)
		err = cmp.Or(err, flattenErr)
	}

	for _, name := range [...]string{
		"transport read_timeout",
		"transport write_timeout",
		"transport max_response_header_size",
		"health_checks active",
	} {
		delivery["service proxy "+name] = nested["service proxy "+name]
	}
	if policy := nested["service proxy load_balancing selection_policy"]; strings.Contains(policy, `"cookie"`) {
		delivery["the cookie for sticky sessions"] = policy
	}
	return err
}

// flattenObject removes the JSON object from[name], and stores each of its fields in to, under "name field".
func flattenObject(from map[string]string, name string, to map[string]string) error {
	var fields map[string]json.RawMessage
	err := json.Unmarshal([]byte(cmp.Or(from[name], "{}")), &fields)
	delete(from, name)
	for field, value := range fields {
		to[name+" "+field] = string(value)
	}
	return err
}
