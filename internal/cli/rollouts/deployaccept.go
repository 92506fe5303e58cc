package rollouts

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// stopReason is why a deployment stops, unless the user passes its value, such as untested:module/refund, to --accept.
type stopReason struct {
	text         string
	acceptValue  string   // the value for --accept that is printed
	alternatives []string // other values that accept it
	caveat       string   // the failures to know of before accepting it, or ""

	// isPrecaution is set if the reason stops nothing now, but may at the next attempt. For example, a quiet route, one
	// with very few requests, gets a request in a rehearsal (a replay of live requests against the change) only by
	// chance.
	isPrecaution bool
}

func (r stopReason) isAcceptedBy(value string) bool {
	return r.acceptValue == value || slices.Contains(r.alternatives, value)
}

// acceptValuePattern matches the values of --accept. They need no quotes in a shell or in the trailer of a commit.
var acceptValuePattern = regexp.MustCompile(`^[\w.-]+:[\w.~%+/:-]+$`)

func (d *deployment) addStopReason(value, text string, alternatives ...string) {
	d.stopReasons = append(d.stopReasons, stopReason{text: text, acceptValue: value, alternatives: alternatives})
}

func (d *deployment) accepts(value string) bool { return slices.Contains(d.acceptedValues, value) }

func (d *deployment) isAccepted(r stopReason) bool {
	return slices.ContainsFunc(d.acceptedValues, r.isAcceptedBy)
}

// describeUnacceptedStopReasons lists the reasons that stop the deployment because the user has not accepted them,
// followed by the unaccepted precautions. It returns "" if nothing stops the deployment.
func (d *deployment) describeUnacceptedStopReasons() string {
	var unaccepted []stopReason
	for _, r := range d.stopReasons {
		if !r.isPrecaution && !d.isAccepted(r) {
			unaccepted = append(unaccepted, r)
		}
	}
	if unaccepted == nil {
		return ""
	}

	for _, r := range d.stopReasons {
		// A precaution whose value is listed already is left out, unless its text is the one that explains quiet
		// routes.
		isListedAlready := r.text != quietRouteExplanation &&
			slices.ContainsFunc(unaccepted, func(o stopReason) bool { return o.acceptValue == r.acceptValue })
		if r.isPrecaution && !d.isAccepted(r) && !isListedAlready {
			unaccepted = append(unaccepted, r)
		}
	}
	return "stopped; fix each of these, or accept it if you intend it:" + listReasons(unaccepted)
}

// listReasons returns a line for each distinct text, and then a block with a line for each distinct value of --accept.
func listReasons(reasons []stopReason) string {
	var texts, values strings.Builder
	listed := map[string]bool{}
	for _, r := range reasons {
		if !listed[r.text] {
			fmt.Fprintf(&texts, "\n  %s", display.SafeLine(r.text))
		}
		if r.caveat != "" && !listed[r.caveat] {
			fmt.Fprintf(&texts, "\n    %s", display.SafeLine(r.caveat))
		}
		if !listed[r.acceptValue] {
			fmt.Fprintf(&values, "\n      --accept %s", r.acceptValue)
		}
		listed[r.text] = true
		listed[r.caveat] = true
		listed[r.acceptValue] = true
	}
	return texts.String() + values.String()
}

// stopUnlessAccepted prints whether each value of --accept was needed, and returns an error if a reason to stop
// remains. An unused value is not an error, because one commit goes to several environments, and their traffic differs.
func (d *deployment) stopUnlessAccepted() error {
	for _, value := range d.acceptedValues {
		if slices.ContainsFunc(d.stopReasons, func(r stopReason) bool { return r.isAcceptedBy(value) }) {
			d.notef("accepted: %s", value)
		} else {
			d.notef("not needed so far: %s", value)
		}
	}

	if text := d.describeUnacceptedStopReasons(); text != "" {
		return session.Exit(exitStopped, text)
	}
	return nil
}

func (d *deployment) namespace() string { return cmp.Or(d.Flags.Namespace, resource.DefaultNamespace) }

// nameForAccept returns the name of a resource in a value of --accept. It omits the namespace of -n, so that one value
// serves all environments.
func (d *deployment) nameForAccept(key resource.Key) string {
	switch {
	case key == resource.Key{Kind: "namespace", Name: d.namespace()}:
		return key.Kind
	case key.Namespace == "" || key.Namespace == d.namespace():
		return key.Kind + "/" + url.QueryEscape(key.Name)
	}
	return key.Kind + "/" + url.QueryEscape(key.Namespace) + "/" + url.QueryEscape(key.Name)
}

// expectedResponses returns the error responses that the values of --accept imply, such as "route/shop/users:401".
// These must not abort the canary, which serves the change to a share of the requests. They come from the values and
// not from the rehearsal, which may have seen no such request this time.
func (d *deployment) expectedResponses() (expected []string) {
	for _, value := range slices.Concat(d.acceptedValues, d.valuesImpliedByNamespace()) {
		if text, ok := d.expectationOf(value); ok {
			expected = append(expected, text)
		}
	}
	return append(expected, d.expectedFromDeletions()...)
}

// valuesImpliedByNamespace returns the values for single routes that an accepted one such as response:namespace:503
// stands for. It does so only if the namespace is all that changes.
func (d *deployment) valuesImpliedByNamespace() (values []string) {
	for _, name := range slices.Sorted(maps.Keys(d.rehearsal.Coverage.Routes)) {
		namespaceName, routeName, _ := strings.Cut(name, "/")
		namespace := resource.Key{Kind: "namespace", Name: namespaceName}
		if !d.changesOnly(namespace) {
			continue
		}

		for _, value := range d.acceptedValues {
			if effect, ok := strings.CutPrefix(value, d.responseAcceptValue(namespace, "")); ok {
				values = append(values, d.responseAcceptValue(routeKey(namespaceName, routeName), effect))
			}
		}
	}
	return values
}

func (d *deployment) responseAcceptValue(key resource.Key, effect string) string {
	return "response:" + d.nameForAccept(key) + ":" + effect
}

// expectationOf converts a value such as response:route/users:401 to the expectation route/<namespace>/users:401. It
// reports false for other values, and for a response that the server cannot expect.
func (d *deployment) expectationOf(value string) (string, bool) {
	routeAndStatus, isResponse := strings.CutPrefix(value, "response:route/")
	if !isResponse {
		return "", false
	}
	if !strings.Contains(routeAndStatus, "/") {
		routeAndStatus = d.namespace() + "/" + routeAndStatus
	}
	text, _ := url.QueryUnescape("route/" + routeAndStatus) // empty, and so invalid, after an error
	_, isValid := candidate.ParseExpectation(text)
	return text, isValid
}

// expectedFromDeletions returns the expectations for accepted deletions: a deleted route rejects its requests, and a
// deleted key gets 401.
func (d *deployment) expectedFromDeletions() (expected []string) {
	for _, e := range d.plan.Effects.PerOperation {
		key, _ := e.ResourceKey()
		if e.Action != adminapi.Deleted || !d.accepts("deleted:"+d.nameForAccept(key)) {
			continue
		}

		name := lint.Resource(key).String() // such as route/shop/users
		switch key.Kind {
		case "route":
			expected = append(expected, name+":"+candidate.AnyRejection)
		case "key":
			expected = append(expected, name+":401")
		}
	}
	return expected
}
