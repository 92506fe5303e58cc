package rollouts

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// addedURL is a URL that a change gives a service. Only an attempt at that URL tests it.
type addedURL struct {
	service  *resource.Service
	position int
}

// String leaves out the query, which may be secret.
func (u addedURL) String() string {
	text, _, _ := strings.Cut(u.service.URLs[u.position], "?")
	return text
}

// addedURLs returns the URLs that a change adds.
func (d *deployment) addedURLs(key resource.Key) (added []addedURL) {
	service, ok := d.revisions.next[key].(*resource.Service)
	if !ok {
		return nil
	}

	var known []string
	if live, ok := d.revisions.previous[key].(*resource.Service); ok {
		known = slices.Clone(live.URLs)
	}
	for position, address := range service.URLs {
		if !slices.Contains(known, address) {
			added = append(added, addedURL{service: service, position: position})
			known = append(known, address)
		}
	}
	return added
}

// untriedURLs returns the URLs of a change for which a canary is still waiting.
func (d *deployment) untriedURLs(c candidate.Change, canary *candidate.Report) []addedURL {
	return slices.DeleteFunc(d.addedURLs(keyOfChange(c)), func(u addedURL) bool {
		return canary.Trials[c.Name()].AtURL(u.position).IsSufficient()
	})
}

// standbyCause says why the selection policy sends nothing to the URL while the others work, or returns "".
func (u addedURL) standbyCause() string {
	var proxy struct {
		LoadBalancing struct {
			Selection struct {
				Policy  string `json:"policy"`
				Weights []int  `json:"weights"`
			} `json:"selection_policy"`
		} `json:"load_balancing"`
	}
	_ = json.Unmarshal(u.service.Proxy, &proxy) // it is absent, or the server has validated it

	switch selection := proxy.LoadBalancing.Selection; {
	case selection.Policy == "first" && u.position > 0:
		return "the policy first sends it no request while an earlier URL works"
	case u.position < len(selection.Weights) && selection.Weights[u.position] == 0:
		return "its weight is 0"
	}
	return ""
}

// describeLackOfRequests says that a canary has made no attempt at the URL, and names a likely cause.
func (u addedURL) describeLackOfRequests() string {
	var proxy struct {
		HealthChecks struct {
			Active *struct{} `json:"active"`
		} `json:"health_checks"`
	}
	_ = json.Unmarshal(u.service.Proxy, &proxy) // it is absent, or the server has validated it

	text := fmt.Sprintf("%s has sent no request to its new URL %s", u.service.Key(), u)
	if proxy.HealthChecks.Active != nil {
		text += "; it gets none while it fails the active health check, so check the address before you accept it"
	}
	return text
}

// addReasonsForStandbys adds a reason to stop for each added URL for which a canary would wait in vain.
func (d *deployment) addReasonsForStandbys() {
	for _, i := range d.rehearsal.Coverage.Reached {
		c := d.rehearsal.Changes[i]
		key := keyOfChange(c)
		live := d.rehearsal.Trials[c.Name()].Attempts.Live

		for _, u := range d.addedURLs(key) {
			cause := u.standbyCause()
			if cause == "" || !d.changesUpstream(i) {
				continue
			}

			text := fmt.Sprintf("%s gets the standby %s: %s", key, u, cause)
			if failsOver := live.Failed > 0 || (live.Rejected > 0 && len(u.service.RetryOn) > 0); failsOver {
				d.notef("%s, so only a failover can test it", text)
			} else {
				d.addStopReason(d.untestedReason(key, c.Action).acceptValue, text+", so a canary cannot test it")
			}
		}
	}
}

// requestsSeenFor returns the requests so far by which to predict those that can still test an awaited change.
func (d *deployment) requestsSeenFor(position int, canary *candidate.Report) uint64 {
	c := d.rehearsal.Changes[position]
	trial := canary.Trials[c.Name()]
	seen := d.rehearsal.Coverage.Requests[position] + trial.Attempts.Canary.Total() + trial.Local.Canary.Total()

	// Once each URL could have had many turns, the traffic of the others says nothing about one that is passed over.
	for _, u := range d.untriedURLs(c, canary) {
		if trial.Attempts.Canary.Total() >= candidate.EnoughRequests*uint64(len(u.service.URLs)) {
			seen = min(seen, trial.URLs[u.position].Total())
		}
	}

	for _, route := range canary.UntriedCallers(c.Name()) {
		seen = min(seen, canary.Trials[route].Responses.Live.Total())
	}
	return seen
}
