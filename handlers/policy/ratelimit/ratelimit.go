// Package ratelimit implements the policies that limit what a client may use: rate-limit and concurrency.
//
// Both identify clients as in client.go. The rest of concurrency is in concurrency.go. The files of rate-limit are:
//
//   - ratelimit.go: the options and their validation. encoding.go: their JSON and Caddyfile forms. lint.go: warnings
//   - plans.go: the limit of a plan, which may be unlimited
//   - key.go: which requests share a counter, also during an upgrade
//   - serve.go: limits on requests, the 429 response and the RateLimit headers
//   - login.go: which limits wait for a login, and how they limit failed ones meanwhile
//   - budget.go: limits on tokens and cost. shared.go: the events and the report of budgets that all clients share
//   - totals.go: what is billed. report.go: the usage report of a namespace
//   - table.go: which quotas are listed for one consumer, and their state
//   - nearquota.go: when a quota counts as nearly used up
//
// The counting itself, and its sharing between nodes, is in internal/ratelimit. The policy llm reports the tokens.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
package ratelimit

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func init() {
	caddy.RegisterModule(new(RateLimit))
	caddy.RegisterModule(new(Concurrency))
}

// RateLimit limits each client's requests in a sliding window or a calendar period. Excess requests get 429. The
// `RateLimit-Policy`, `RateLimit` and `Retry-After` headers report the quota and when it resets.
type RateLimit struct {
	// Number of requests, tokens or whole currency units allowed per window. Required.
	Limit int `json:"limit,omitempty"`

	// A duration from 1s to 31d for a sliding window, or `day`, `week` or `month` for a calendar period. Required.
	Window caddy.Duration `json:"window,omitempty,string"`

	// Period is the calendar period, which replaces Window. In JSON both are `window`.
	Period string `json:"-"`

	// IANA time zone of a calendar period, such as `Europe/Berlin`. Default: UTC.
	Timezone string `json:"timezone,omitempty"`

	// The rate limit key: a string with placeholders, such as `{header.X-Tenant}` or `{path.id}`, or `all` for one
	// shared counter. If it expands to nothing, the key is the client IP address. Default: the user or consumer. A
	// calendar period prefers the consumer.
	By string `json:"by,omitempty"`

	// Number of requests allowed at once in a sliding window; further ones are allowed at the average rate. Default:
	// the limit.
	Burst int `json:"burst,omitempty"`

	// A different limit for each named plan. A plan that is `unlimited` is counted and billed, but never rejected. The
	// client's plan is read from `{http.auth.user.plan}`.
	Plans map[string]PlanLimit `json:"plans,omitempty"`

	// Name of the counters. Within a namespace, limits with the same name and window share them. Without a name,
	// renaming the resource or changing `window`, `by` or `when` starts new counters.
	Name string `json:"name,omitempty"`

	// What to count: `requests`, the `tokens` that the policy llm reports, or their `cost` at the prices in its
	// `models`. Default: requests.
	Count string `json:"count,omitempty"`

	// Which of the gateway's own 502, 503 and 504 a calendar quota leaves out: none if false, and also timeouts if
	// true. Default: those of requests that reached no upstream.
	SkipGatewayErrors *bool `json:"skip_gateway_errors,omitempty"`

	// UnmarshalJSON sets these.
	warnings  lint.Findings
	windowErr error

	env        *policy.Env
	windowText string // the window as messages show it
	measure    string // part of keys: the window, and the unit unless that is requests
	counterID  string // the options that identify counters
	calendar   *ratelimit.Calendar
	isBilled   bool           // whether it is a calendar quota of each user, which has totals
	pool       ratelimit.Pool // the part of the limiter's memory that holds the counters for values of By

	defaultRule     limitRule
	planRules       map[string]limitRule
	failedLoginRule limitRule // zero unless limitsFailedLogins

	eventReporter *request.Reporter // nil unless the limit is a shared budget
}

// limitRule is a limit with its header values.
type limitRule struct {
	ratelimit.Rule
	name, policyHeader string // for the headers
	isCalendar         bool   // whether policyHeader lacks the window, because the length of a period varies
	budgetText         string // describes a budget in messages
	plan               string // "" for the default rule
}

const policyName = "rate-limit"

// Spec describes the policy rate-limit.
func Spec() policy.Spec {
	return policy.Spec{
		Name:    policyName,
		Example: "rate-limit: { limit: 100, window: 1m, plans: { gold: 1000 } }",
		New:     func(env *policy.Env) policy.Handler { return &RateLimit{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseLimit, Guard: policy.NoGuard, KeepsRequest: true, CacheSafe: true, Rehearsal: policy.Run,
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*RateLimit) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_rate_limit", New: func() caddy.Module { return new(RateLimit) }}
}

// Provision implements [caddy.Provisioner].
func (l *RateLimit) Provision(ctx caddy.Context) error {
	if _, err := sitedefect.Check(ctx, l.env, l); err != nil {
		return err
	}

	l.env.LogWarnings(ctx, l)
	l.env = cmp.Or(l.env, policy.SiteEnv())
	if err := l.validateAndDerive(); err != nil {
		return err
	}

	if l.isSharedBudget() {
		l.eventReporter = request.NewEventReporter(ctx, l.env.Site, l.env.Values)
	}
	return nil
}

var validName = regexp.MustCompile(`^[\w.-]{0,64}$`)

// validateAndDerive validates the options and derives the other fields.
func (l *RateLimit) validateAndDerive() (err error) {
	if l.Limit == 0 {
		return errors.New("limit is required, and must be at least 1")
	}
	if !validName.MatchString(l.Name) {
		return policy.OptionError("name", "must have at most 64 letters, digits, dots, hyphens and underscores")
	}

	if err := cmp.Or(l.checkCount(), l.prepareWindow()); err != nil {
		return err
	}
	skipsAll := l.SkipGatewayErrors != nil && *l.SkipGatewayErrors
	if skipsAll && (l.Period == "" || l.isBudget()) {
		return policy.OptionError(
			"skip_gateway_errors", "is only for a quota of requests with the window day, week or month: remove it",
		)
	}

	if err := l.prepareKey(); err != nil {
		return err
	}

	if l.defaultRule, err = l.newRule("limit", l.Limit); err != nil {
		return err
	}
	if l.limitsFailedLogins() {
		l.failedLoginRule = l.newFailedLoginRule()
	}

	l.planRules = make(map[string]limitRule, len(l.Plans))
	for plan, limit := range l.Plans {
		rule, err := l.newPlanRule(plan, limit)
		if err != nil {
			return err
		}
		rule.plan = plan
		l.planRules[plan] = rule
	}
	return nil
}

// prepareWindow validates the options window, timezone and burst, and sets windowText and calendar.
func (l *RateLimit) prepareWindow() error {
	if invalid, ok := errors.AsType[*resource.FieldError](l.windowErr); ok {
		return policy.OptionError("window", "%s; the calendar periods are day, week and month", invalid.Problem)
	}

	window := time.Duration(l.Window)
	l.windowText = cmp.Or(l.Period, window.String())
	if l.Period != "" {
		return l.prepareCalendar()
	}
	return l.checkSlidingWindow(window)
}

// prepareCalendar validates the options of a calendar period, and sets l.calendar.
func (l *RateLimit) prepareCalendar() (err error) {
	if !ratelimit.IsCalendarPeriod(l.Period) {
		return policy.OptionError(
			"window", "must be a duration such as 1h, or day, week or month, not %.100q", l.Period,
		)
	}
	if l.Burst != 0 {
		return policy.OptionError("burst", "needs a sliding window: add a second rate-limit with a window such as 1s")
	}
	if l.calendar, err = ratelimit.LoadCalendar(l.Period, l.Timezone); err != nil {
		return policy.OptionError("timezone", "%s", err)
	}
	return nil
}

// checkSlidingWindow validates the options of a sliding window.
func (l *RateLimit) checkSlidingWindow(window time.Duration) error {
	switch {
	case window == 0:
		return errors.New("window is required, such as 1m")
	case window > 0 && window < ratelimit.MinWindow:
		return fmt.Errorf("window must be from 1s to 31d, not %s; a number without a unit is nanoseconds", window)
	case window < ratelimit.MinWindow || window > ratelimit.MaxWindow:
		return fmt.Errorf("window must be from 1s to 31d, not %s", window)
	case l.Timezone != "":
		return policy.OptionError("timezone", "needs the window day, week or month: a duration is a sliding window")
	case l.Burst < 0 || l.Burst > max(l.Limit, 0): // a negative limit has its own error
		return fmt.Errorf("burst must be from 1 to the limit, not %d", l.Burst)
	}
	return nil
}

// prepareKey validates the "by" option, and sets the fields that identify the limit's counters, and isBilled.
func (l *RateLimit) prepareKey() error {
	l.By = options.ExpandShorthands(l.By)
	if err := options.CheckPlaceholders(l.By); !l.env.Site && err != nil { // a site's author may use any placeholder
		return fmt.Errorf("by: %w", err)
	}

	l.measure = l.windowText
	if l.isBudget() {
		l.measure += "/" + l.Count
	}

	// Only a calendar quota of a resource whose counters depend on nothing but the consumer is billed. Any consumer
	// will do to find that out.
	_, perUser := l.clientOfConsumer(&resource.Consumer{Name: "any", Plan: "any"})
	l.isBilled = perUser && l.calendar != nil && !l.env.Site

	l.counterID = l.measure + " " + l.By
	if l.env.Site { // the limits of a site have no resource that would tell them apart
		l.counterID = fmt.Sprint(l.counterID, l.Limit, l.Burst, l.Plans)
	}

	l.choosePool()
	return nil
}

// choosePool sets l.pool. Users and addresses have their own pools of counters. If By has no placeholders, there is
// only one counter, which goes with those of users. Any other By keeps the default pool.
func (l *RateLimit) choosePool() {
	isInBy := func(name string) bool { return strings.Contains(l.By, "{"+name+"}") }
	switch {
	case !policyinfo.Placeholder.MatchString(l.By), strings.Contains(l.By, "{http.auth.user."):
		l.pool = ratelimit.UserPool
	case slices.ContainsFunc(addressPlaceholders, isInBy):
		l.pool = ratelimit.AddressPool
	}
}

// newPlanRule validates the limit of a plan, and returns its rule.
func (l *RateLimit) newPlanRule(plan string, limit PlanLimit) (limitRule, error) {
	if limit == Unlimited {
		return limitRule{Rule: l.defaultRule.WithoutLimit()}, nil
	}
	return l.newRule("plans."+plan, int(limit))
}

// newRule validates a limit, and returns its rule with the values for the RateLimit headers. field is the option's name
// in messages.
func (l *RateLimit) newRule(field string, limit int) (rule limitRule, err error) {
	maxLimit := ratelimit.MaxLimit
	scale := 1
	unitParam := "" // the parameter qu (quota unit) of RateLimit-Policy; requests need none
	if l.isBudget() && l.calendar != nil {
		maxLimit = ratelimit.MaxBudget
	}
	switch l.Count {
	case ratelimit.Tokens:
		unitParam = `;qu="tokens"`
		rule.budgetText = fmt.Sprintf("budget of %d tokens", limit)
	case ratelimit.Cost: // in millionths, because the headers allow only integers
		unitParam = `;qu="cost-millionths"`
		rule.budgetText = fmt.Sprintf("cost budget of %d", limit)
		maxLimit /= ratelimit.Million
		scale = ratelimit.Million
	}

	if limit < 1 || limit > maxLimit {
		return rule, fmt.Errorf("%s must be from 1 to %d, not %d", field, maxLimit, limit)
	}

	// In RateLimit-Policy, q is the quota and w the window in seconds.
	if l.calendar != nil {
		rule.Rule = l.calendar.Rule(limit * scale)
		rule.name = fmt.Sprintf(`"%d/%s"`, limit, l.Period)
		rule.isCalendar = true
		rule.policyHeader = fmt.Sprintf("%s;q=%d%s;w=", rule.name, rule.Limit(), unitParam)
		return rule, nil
	}

	window := time.Duration(l.Window)
	rule.Rule = ratelimit.NewRule(limit*scale, l.Burst, window)
	rule.name = fmt.Sprintf(`"%d/%ss"`, limit, formatSeconds(window))
	rule.policyHeader = fmt.Sprintf("%s;q=%d%s;w=%s", rule.name, rule.Limit(), unitParam, formatSeconds(window))
	return rule, nil
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (l *RateLimit) AdjustTraits(t *policy.Traits) {
	t.NeedsIdentity = readsUser(l.By, l.Plans)
	t.NeedsUsage = l.isBudget()
}

var (
	_ policy.TraitsAdjuster           = (*RateLimit)(nil)
	_ policy.Linter                   = (*RateLimit)(nil)
	_ lint.Linter[policy.LintContext] = (*RateLimit)(nil)
	_ policyinfo.Limiter              = (*RateLimit)(nil)
)
