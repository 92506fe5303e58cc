// Package candidate describes a change that is tested on live requests before it is made: its stored record, what nodes
// count and find, and the report that sums that up.
//
// record.go has the stored candidate, the steps of a canary, and which clients it serves.
// expected.go has the errors that a change is meant to cause. token.go has the token with which a request asks for a
// canary.
//
// What each node counts:
//   - tally.go: the totals, and their sum over nodes. timeline.go: a canary's requests over time
//   - routes.go: the failures of each route, and the clients that are left out. latency.go: latency, and what is slow
//   - open.go: requests that have no response yet
//   - trials.go: the responses and attempts of each change. evidence.go: whether they show that it works
//   - unjudged.go: what a canary reports, but does not judge
//
// Judging a canary:
//   - judge.go: whether it is aborted, held, widened or promoted
//   - comparison.go: whether one rate is worse than the baseline's. errorrate.go: the statistical tests for that
//   - bursts.go: telling bursts of errors from the usual rate
//   - signals.go: which routes and signals are compared
//   - doubt.go: whether chance explains a rate above its limit. manyroutes.go: the same among many routes
//   - reason.go: what the reason of an abort says about its cause
//
// Results:
//   - difference.go: the findings of a rehearsal, their impact, and the limits on them and their examples
//   - parts.go: what the parts of a difference mean. effect.go: its summary, which no limit drops
//   - coverage.go: how much of the traffic uses the changes. untested.go: the changes that no request has tested
//   - report.go: the report, and the verdict of a rehearsal
package candidate

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// The modes of a candidate.
const (
	// Rehearsal replays requests with the candidate after they have been served, without any effect.
	Rehearsal = "rehearsal"
	// Canary serves a share of the traffic with the candidate.
	Canary = "canary"
)

// The ways in which a canary selects its share.
const (
	// ByAddress keeps each client address in one group.
	ByAddress = "address"
	// ByRequest draws the group of each request at random, so both groups have the same mix of clients.
	ByRequest = "request"
)

// The limits of a canary whose request sets none; see [Record].
const (
	DefaultMaxErrors  = 0.01
	DefaultMax4xx     = 0.05
	DefaultMaxLatency = 200 * time.Millisecond
)

// OmittedLimits says which limits of a [Record] the request has left at their defaults.
type OmittedLimits struct{ MaxErrors, Max4xx, MaxLatency bool }

// Record is a candidate as it is stored. A namespace has one at a time.
type Record struct {
	// ID distinguishes it from earlier and later candidates.
	ID string `json:"id"`
	// Follows is the ID of the candidate whose changes it takes over. It is not stored.
	Follows string `json:"-"`
	// Namespace is the only one whose requests it can affect. It is empty if it can affect all.
	Namespace string `json:"namespace,omitempty"`

	// Mode is one of [Rehearsal] and [Canary].
	Mode string `json:"mode"`
	// Share is how much of the traffic a canary serves, from 0 to 1.
	Share float64 `json:"share,omitempty"`
	// By is [ByAddress] or [ByRequest]. Default: by address.
	By string `json:"by,omitempty"`
	// Seed selects the addresses. Default: the ID.
	Seed string `json:"seed,omitempty"`
	// Schedule is set for a canary that advances and is promoted by itself.
	Schedule *Schedule `json:"schedule,omitempty"`

	// TokenHash is the [HashToken] of the token with which a request gets a canary, whatever its share.
	TokenHash string `json:"tokenHash,omitempty"`
	// ClearsToken is set if the request removes the token of the canary that it adjusts. It is not stored.
	ClearsToken bool `json:"-"`
	// HoldUntil is when a canary is aborted, unless it has been adjusted or promoted. The zero time means never.
	HoldUntil time.Time `json:"holdUntil,omitzero"`

	// MaxErrors is by how much a canary's error rate may exceed the baseline's, from 0 to 1.
	MaxErrors float64 `json:"maxErrors,omitempty"`
	// Max4xx is like MaxErrors for responses with 4xx, and for the redirects of upstreams. A canary of 0.11.0 may have
	// none, and then does not judge them.
	Max4xx *float64 `json:"max4xx,omitempty"`
	// MaxLatency is by how much its median and 95th percentile may exceed the baseline's. A canary of 0.11.0 may have
	// 0, and then does not judge them.
	MaxLatency time.Duration `json:"maxLatency,omitempty"`
	// Omitted are the limits that an adjusted canary keeps. It is not stored.
	Omitted OmittedLimits `json:"-"`

	// Unattended is set by the command deploy. A rehearsal then reports its [Coverage]. It has no effect on a canary.
	Unattended bool `json:"unattended,omitempty"`
	// Awaited names changes, as [Change.Name] does, that a canary must have tried on an upstream before its promotion.
	Awaited []string `json:"awaited,omitempty"`
	// AwaitedURLs has, for services in Awaited, the positions of the URLs that each need an attempt of their own.
	AwaitedURLs map[string][]int `json:"awaitedUrls,omitempty"`
	// Expected are the responses that do not count against a canary.
	Expected []Expectation `json:"expected,omitempty"`

	// Project is the project of all resources that it changes, or "".
	Project string `json:"project,omitempty"`
	// AcceptUntested names the changes that a conclusive rehearsal need not exercise; see [Change.Is].
	AcceptUntested []string `json:"acceptUntested,omitempty"`
	// MaxUndecided is the share of the affected requests that a conclusive rehearsal may leave undecided, from 0 to 1.
	MaxUndecided float64 `json:"maxUndecided,omitempty"`
	// Author is who has made it, if that is known.
	Author string `json:"author,omitempty"`
	// Deployment is set if its changes come from resource files.
	Deployment bool `json:"deployment,omitempty"`
	// Strict is set if a warning prevents its automatic promotion.
	Strict bool `json:"strict,omitempty"`
	// Ignore lists the warnings that Strict accepts, as the flag --accept does.
	Ignore []string `json:"ignore,omitempty"`

	// Began is when it was started.
	Began time.Time `json:"began"`
	// Ends is when nodes stop testing it. The zero time means never.
	Ends time.Time `json:"ends,omitzero"`
	// Aborted is the reason why it has ended early, or "" if it has not.
	Aborted string `json:"aborted,omitempty"`
	// Outdated is set if it was aborted because its resources have changed.
	Outdated bool `json:"outdated,omitempty"`

	// Changes describe for people what it would do.
	Changes []Change `json:"changes"`
	// Command has the operations, as package state encodes them. Secrets are encrypted in it.
	Command []byte `json:"command"`
}

// Schedule is the plan of a canary that advances by itself.
type Schedule struct {
	// Shares are in ascending order, from 0 to 1.
	Shares []float64 `json:"shares"`
	// Step is the minimum duration of each share.
	Step time.Duration `json:"step"`
	// Due is when the current share has lasted that long.
	Due time.Time `json:"due"`
	// MinRequests is how many affected requests the canary must have served before it is promoted.
	MinRequests uint64 `json:"minRequests"`
}

// ShareAfter returns the share that follows the given one, or false if promotion does.
func (s *Schedule) ShareAfter(share float64) (float64, bool) {
	for _, next := range s.Shares {
		if next > share {
			return next, true
		}
	}
	return 0, false
}

// InheritUnsetLimits copies the limits that r does not set from the running canary that it adjusts.
func (r *Record) InheritUnsetLimits(running *Record) {
	if r.Omitted.MaxErrors {
		r.MaxErrors = running.MaxErrors
	}
	if r.Omitted.Max4xx {
		r.Max4xx = running.Max4xx
	}
	if r.Omitted.MaxLatency {
		r.MaxLatency = running.MaxLatency
	}

	if !r.ClearsToken {
		r.TokenHash = cmp.Or(r.TokenHash, running.TokenHash)
	}

	if r.Awaited == nil {
		r.Awaited = running.Awaited
		r.AwaitedURLs = running.AwaitedURLs
	}
	if r.Expected == nil {
		r.Expected = running.Expected
	}

	r.By = cmp.Or(r.By, running.By)
	r.Strict = r.Strict || running.Strict
	r.Ignore = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Ignore, running.Ignore))))
}

// hasWiderShare reports whether a wider share is scheduled.
func (r *Record) hasWiderShare() (more bool) {
	if r.Schedule != nil {
		_, more = r.Schedule.ShareAfter(r.Share)
	}
	return more
}

// Change is what a candidate would do with a resource.
type Change struct {
	Kind string            `json:"kind"`
	Key  map[string]string `json:"key"`
	// Action is one of created, changed and deleted.
	Action string `json:"action"`
}

// HasEndedBy reports whether the candidate has been aborted or has reached its end.
func (r *Record) HasEndedBy(now time.Time) bool {
	return r.Aborted != "" || (!r.Ends.IsZero() && !now.Before(r.Ends))
}

// OverlapsNamespace reports whether r and a candidate of the given namespace can affect the same requests.
func (r *Record) OverlapsNamespace(namespace string) bool {
	return r.Namespace == "" || namespace == "" || r.Namespace == namespace
}

// AssignGroup decides the group of a request from a client address.
func (r *Record) AssignGroup(request *OpenRequest, client string) {
	r.assign(request, client, rand.Float64)
}

func (r *Record) assign(request *OpenRequest, client string, random func() float64) {
	request.maxLatency = r.MaxLatency
	if r.By == ByRequest { // a client's own failures cancel out, so the tally need not tell clients apart
		request.InCanary = random() < r.Share
		return
	}
	request.InCanary = r.selectsClient(client)
	request.Client = client
}

// selectsClient reports whether a client address belongs to the canary's share. All nodes get the same result.
func (r *Record) selectsClient(client string) bool {
	if r.Mode != Canary {
		return false
	}

	seed := cmp.Or(r.Seed, r.ID)
	sum := sha256.Sum256([]byte(seed + " " + client))
	// The top 53 bits of the hash give a uniform number from 0 to 1.
	return float64(binary.BigEndian.Uint64(sum[:])>>11)/(1<<53) < r.Share
}

// Percent formats a share.
func Percent(share float64) string { return strconv.FormatFloat(share*100, 'g', 12, 64) + "%" }

// DescribeShare describes the share of a canary with the given [Record.By], as in "5% of the requests".
func DescribeShare(share float64, by string) string {
	if share == 0 {
		return "only requests with the token"
	}
	if by == ByRequest {
		return Percent(share) + " of the requests"
	}
	return Percent(share) + " of the clients"
}

// DescribeScope describes the namespace of a candidate.
func DescribeScope(namespace string) string {
	if namespace == "" {
		return "all namespaces"
	}
	return "namespace " + namespace
}
