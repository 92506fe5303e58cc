package ratelimit

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// limitInChain is a limit in one chain: the steps that run for a route.
type limitInChain struct {
	*RateLimit
	place
	afterKeyAuth bool // whether key-auth or auth runs before it counts
}

// limitsInChains yields the rate limits in the chains of a routing table, in their order within each chain. It skips
// limits whose options are invalid.
func limitsInChains(limiter *ratelimit.Limiter, table *gateway.Table) iter.Seq[limitInChain] {
	return func(yield func(limitInChain) bool) {
		decoder := limitDecoder{env: &policy.Env{Limiter: limiter}, byOptions: map[string]*RateLimit{}}
		for _, chain := range table.Chains() {
			keyAuthAt := slices.IndexFunc(chain.Steps, resource.Step.MayVerifyKey)
			for i, step := range chain.Steps {
				limit := decoder.limitOf(step)
				if limit == nil {
					continue
				}

				afterKeyAuth := keyAuthAt >= 0 && (keyAuthAt < i || limit.waitsForKey(chain.Steps[:i]))
				if !yield(limitInChain{RateLimit: limit, place: placeOf(chain, i), afterKeyAuth: afterKeyAuth}) {
					return
				}
			}
		}
	}
}

// waitsForKey reports whether the limit can count the consumer of a later login, given the steps before it.
func (l *RateLimit) waitsForKey(earlier []resource.Step) bool {
	identifiesEveryone := func(s resource.Step) bool {
		traits := s.Traits()
		return traits.IdentifiesClients && traits.AdmitsAsGuard && s.When == ""
	}
	return l.CountsConsumers() || (l.DependsOnUser() && !slices.ContainsFunc(earlier, identifiesEveryone))
}

// limitDecoder decodes rate limits, once for all steps with the same options.
type limitDecoder struct {
	env       *policy.Env
	byOptions map[string]*RateLimit
}

// limitOf returns the rate limit of a step, or nil if the step has another policy or invalid options.
func (d limitDecoder) limitOf(step resource.Step) *RateLimit {
	if step.Policy != policyName {
		return nil
	}
	if limit, ok := d.byOptions[string(step.Options)]; ok {
		return limit
	}

	var limit *RateLimit
	handler, _, err := Spec().Decode(d.env, step.Options)
	if err == nil && handler.(*RateLimit).validateAndDerive() == nil {
		limit = handler.(*RateLimit)
	}
	d.byOptions[string(step.Options)] = limit
	return limit
}

// Usage lists the limits of a table that count a consumer's requests in a window of an hour or more. With reset, it
// clears their counters first. It is for the dgate app.
func Usage(
	limiter *ratelimit.Limiter, table *gateway.Table, consumer *resource.Consumer, reset bool,
) []ratelimit.Quota {
	quotas := map[quotaKey]*ratelimit.Quota{}
	for limit := range limitsInChains(limiter, table) {
		counted, countsConsumer := limit.clientOfConsumer(consumer)
		isQuota := limit.Period != "" || time.Duration(limit.Window) >= ratelimit.MinQuotaWindow
		if !countsConsumer || limit.namespace() != consumer.Namespace || !isQuota {
			continue
		}

		rule := limit.ruleOf(consumer.Plan)
		// A claim is a request to the limiter. Below, its mode is changed so that it reads the counter without
		// counting.
		claim := limit.newClaim(limit.place, counted, rule)
		id := quotaKey{key: claim.Key, limit: rule.Limit(), timezone: limit.Timezone}
		if quotas[id] == nil {
			claim.Mode = limit.decideOnlyMode()
			if !limit.afterKeyAuth && limiter.Decide(&claim).Used == 0 {
				// No earlier step identifies the consumer, and the counter is unused. So the limit probably counts
				// addresses or the users of tokens, rather than this consumer.
				continue
			}
			if reset {
				limiter.Reset(&claim)
			}
			quotas[id] = limit.currentQuota(claim)
		}
		// Of lists the resources that have the limit.
		quotas[id].Of = append(quotas[id].Of, limit.owner.Kind+" "+limit.owner.Name)
	}
	return sortedQuotas(quotas)
}

// quotaKey identifies a quota. Limits of several resources may share a counter, and are then listed as one quota.
type quotaKey struct {
	key      ratelimit.Key
	limit    int
	timezone string
}

// sortedQuotas returns the quotas in a fixed order, each with its resources sorted and free of duplicates.
func sortedQuotas(quotas map[quotaKey]*ratelimit.Quota) []ratelimit.Quota {
	all := make([]ratelimit.Quota, 0, len(quotas))
	for _, quota := range quotas {
		slices.Sort(quota.Of)
		quota.Of = slices.Compact(quota.Of)
		all = append(all, *quota)
	}

	slices.SortFunc(all, func(a, b ratelimit.Quota) int {
		return cmp.Or(
			slices.Compare(a.Of, b.Of),
			cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Window, b.Window),
			cmp.Compare(a.When, b.When),
			cmp.Compare(a.Limit, b.Limit),
		)
	})
	return all
}

// clientOfConsumer returns the client as which a consumer's requests count. It returns false if that depends on more
// than the consumer.
func (l *RateLimit) clientOfConsumer(c *resource.Consumer) (client, bool) {
	if l.countsUsers() {
		return consumerClient(c.Name), true
	}
	if l.By == userIDPlaceholder {
		return client{kind: byValue, id: c.Name, user: identity.ConsumerKey(c.Name)}, true
	}

	// The option by must name the user, and may otherwise have only the placeholder of the plan.
	text := strings.NewReplacer(userIDPlaceholder, c.Name, "{http.auth.user.plan}", c.Plan).Replace(l.By)
	return client{kind: byValue, id: text}, strings.Contains(l.By, userIDPlaceholder) && !strings.Contains(text, "{")
}

// currentQuota describes the limit and the current state of the claim's counter. The claim's mode must not count.
func (u limitInChain) currentQuota(claim ratelimit.Claim) *ratelimit.Quota {
	limit := claim.Rule.Limit()
	if u.Period == "" && !claim.Rule.IsUnlimited() {
		// Leave out the burst, because it does not change what remains.
		const noBurst = 0
		claim.Rule = ratelimit.NewRule(limit, noBurst, time.Duration(u.Window))
	}

	decision := u.env.Limiter.Decide(&claim)
	quota := &ratelimit.Quota{
		Name:      u.Name,
		Window:    u.shortWindowText(),
		Timezone:  u.Timezone,
		Limit:     limit,
		Unlimited: claim.Rule.IsUnlimited(),
		Used:      decision.Used,
	}

	if !quota.Unlimited {
		quota.Remaining = new(max(int64(limit)-decision.Used, 0))
	}
	if u.isBudget() {
		quota.Count = u.Count // "tokens" or "cost"
	}
	if u.Name == "" {
		quota.When = u.when // without a name, the condition of its step identifies the limit
	}
	if decision.More > 0 { // the time until more of the limit becomes available
		quota.Reset = clock.Now().Add(decision.More).Round(time.Second).UTC()
	}
	return quota
}

// shortWindowText returns l.windowText, with 48h0m0s shortened to 2d, and 1h0m0s to 1h.
func (l *RateLimit) shortWindowText() string {
	const day = 24 * time.Hour
	window := time.Duration(l.Window)
	switch {
	case l.Period != "": // a calendar period, such as a month
		return l.windowText
	case window%day == 0:
		return strconv.Itoa(int(window/day)) + "d"
	case window%time.Hour == 0:
		return strings.TrimSuffix(l.windowText, "0m0s")
	default:
		return l.windowText
	}
}
