package candidate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The impacts of a difference.
const (
	// ImpactResponse means that the client gets another response, or that other data is stored.
	ImpactResponse = "response"
	// ImpactUpstream means that only the upstream request or a setting differs. The client gets the same response if
	// the upstream sends the same one.
	ImpactUpstream = "upstream"
)

// Difference describes how the candidate would change the response to a request. Equal ones are counted together.
type Difference struct {
	// Namespace and Route are where the request goes now; NewRoute is its route by the candidate. "" is none.
	Namespace string `json:"namespace,omitempty"`
	Route     string `json:"route,omitempty"`
	NewRoute  string `json:"newRoute,omitempty"`
	// Status is the status now, and NewStatus that with the candidate. NewStatus is 0 if it is unknown, because another
	// upstream would respond.
	Status    int `json:"status,omitempty"`
	NewStatus int `json:"newStatus,omitempty"`
	// Upstream and NewUpstream are where the request is sent. They are "" where that is the same, or nowhere.
	Upstream    string `json:"upstream,omitempty"`
	NewUpstream string `json:"newUpstream,omitempty"`
	// Policy is the policy that would respond instead of the service.
	Policy string `json:"policy,omitempty"`
	// Error is where a module would fail, such as price.ts:12:9.
	Error string `json:"error,omitempty"`
	// Parts are what else differs, such as "request header X-User, response body".
	Parts string `json:"parts,omitempty"`
	// ClientParts are those of Parts that have [ImpactResponse]. Only an unattended rehearsal, which the command deploy
	// starts, reports them.
	ClientParts string `json:"clientParts,omitempty"`
	// Cold is set if the difference shows only once values in dgate/storage have expired.
	Cold bool `json:"cold,omitempty"`
	// Impact is [ImpactResponse] or [ImpactUpstream]. [Sum] treats "" as ImpactResponse.
	Impact string `json:"impact,omitempty"`
	// Unknown says why the responses could not be compared, for [ImpactUpstream].
	Unknown string `json:"unknown,omitempty"`
}

// String describes the difference for people, as a list of all that differs.
func (d Difference) String() string {
	var parts []string
	if d.Status != d.NewStatus && d.NewStatus != 0 {
		parts = append(parts, fmt.Sprintf("%d → %d", d.Status, d.NewStatus))
	}
	if d.Route != d.NewRoute {
		parts = append(parts, fmt.Sprintf("route %s → %s", cmp.Or(d.Route, "(none)"), cmp.Or(d.NewRoute, "(none)")))
	} else if d.Route != "" {
		parts = append(parts, "route "+d.Route)
	}
	if d.Upstream != d.NewUpstream {
		parts = append(parts, fmt.Sprintf(
			"upstream %s → %s", cmp.Or(d.Upstream, "(none)"), cmp.Or(d.NewUpstream, "(none)"),
		))
	}

	if d.Policy != "" {
		parts = append(parts, "response from the policy "+d.Policy)
	}
	if d.Error != "" {
		parts = append(parts, "error at "+d.Error)
	}
	if d.Parts != "" {
		parts = append(parts, "differs in "+d.Parts)
	}
	if d.Cold {
		parts = append(parts, "once dgate/storage has no value")
	}
	if d.Unknown != "" {
		parts = append(parts, "response not compared: "+d.Unknown)
	}
	return strings.Join(parts, ", ")
}

// Example is a request that a difference was seen with.
type Example struct {
	Method string `json:"method"`
	// URL has the names of the query parameters, but not their values.
	URL string `json:"url"`
	// Detail is the message of the policy or the module.
	Detail string `json:"detail,omitempty"`
	// Body shows a changed response body. Only one example of a finding has it.
	Body BodyDiff `json:"body,omitzero"`
}

// BodyDiff has an excerpt of two bodies, from just before their first difference.
type BodyDiff struct {
	Old string `json:"old"`
	New string `json:"new"`
}

// Finding is a difference, and how often it was seen.
type Finding struct {
	Difference
	Text     string    `json:"text"`
	Count    uint64    `json:"count"`
	Examples []Example `json:"examples"`
}

// addExamples keeps up to maxExamples distinct examples. Only the first that has a body keeps it.
func (f *Finding) addExamples(examples ...Example) {
	hasBody := func(e Example) bool { return e.Body != (BodyDiff{}) }
	for _, e := range examples {
		sameRequest := func(other Example) bool {
			return other.Method == e.Method && other.URL == e.URL && other.Detail == e.Detail
		}
		if len(f.Examples) >= maxExamples || slices.ContainsFunc(f.Examples, sameRequest) {
			continue
		}

		if slices.ContainsFunc(f.Examples, hasBody) {
			e.Body = BodyDiff{}
		}
		f.Examples = append(f.Examples, e)
	}
}

const (
	maxFindings = 100
	maxExamples = 3
	maxText     = 300 // the most bytes of an example's text
)
