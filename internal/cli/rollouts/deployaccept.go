package rollouts

import (
	"cmp"
	"fmt"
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

// reason is why a deployment stops, unless --accept has its value.
type reason struct{ value, text string }

// acceptance matches such values. They need no quotes in a shell or in the trailer of a commit.
var acceptance = regexp.MustCompile(`^[\w.-]+:[\w.~%+/:-]+$`)

func (d *deployment) addReason(value, text string) {
	if !slices.ContainsFunc(d.reasons, func(r reason) bool { return r.value == value }) {
		d.reasons = append(d.reasons, reason{value, text})
	}
}

func (d *deployment) accepts(value string) bool { return slices.Contains(d.accepted, value) }

// unaccepted lists the reasons that stop the deployment, or returns "".
func (d *deployment) unaccepted() string {
	var list strings.Builder
	for _, r := range d.reasons {
		if !d.accepts(r.value) {
			fmt.Fprintf(&list, "\n  %s\n      --accept %s", display.Line(r.text), r.value)
		}
	}
	if list.Len() == 0 {
		return ""
	}
	return "stopped; fix each of these, or accept it if you intend it:" + list.String()
}

// stopUnlessAccepted says what has become of each acceptance. An unused one is no error, because one commit goes to
// several environments, and their traffic differs.
func (d *deployment) stopUnlessAccepted() error {
	for _, value := range d.accepted {
		if slices.ContainsFunc(d.reasons, func(r reason) bool { return r.value == value }) {
			d.say("accepted: %s", value)
		} else {
			d.say("not needed so far: %s", value)
		}
	}
	if text := d.unaccepted(); text != "" {
		return session.Exit(exitStopped, text)
	}
	return nil
}

func (d *deployment) namespace() string { return cmp.Or(d.Flags.Namespace, resource.DefaultNamespace) }

// subject names a resource in an acceptance. It omits the namespace of -n, so that one value serves all environments.
func (d *deployment) subject(key resource.Key) string {
	switch {
	case key == resource.Key{Kind: "namespace", Name: d.namespace()}:
		return key.Kind
	case key.Namespace == "" || key.Namespace == d.namespace():
		return key.Kind + "/" + url.QueryEscape(key.Name)
	}
	return key.Kind + "/" + url.QueryEscape(key.Namespace) + "/" + url.QueryEscape(key.Name)
}

// expectations returns the error responses that the acceptances imply, which must not abort the canary. They come from
// the values and not from the rehearsal, which may have seen no such request this time.
func (d *deployment) expectations() (all []string) {
	for _, value := range d.accepted {
		route, ok := strings.CutPrefix(value, "response:route/")
		if !strings.Contains(route, "/") {
			route = d.namespace() + "/" + route
		}
		route, _ = url.QueryUnescape("route/" + route)
		if _, isStatus := candidate.ParseExpectation(route); ok && isStatus {
			all = append(all, route)
		}
	}
	for _, e := range d.plan.Effects.Each {
		key, _ := e.Target()
		name := lint.Resource(key).String()
		switch {
		case e.Action != adminapi.Deleted || !d.accepts("deleted:"+d.subject(key)):
		case key.Kind == "route":
			all = append(all, name+":"+candidate.AnyRejection)
		case key.Kind == "key":
			all = append(all, name+":401")
		}
	}
	return all
}
