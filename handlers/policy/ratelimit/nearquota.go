package ratelimit

import (
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// nearFraction is the share of a limit that a consumer must have used to count as near it.
const nearFraction = 0.8

// Quotas are the limits of a namespace that [Usage] lists, prepared to check many consumers. Only the dgate app uses
// them.
type Quotas []*sharedLimit

// sharedLimit is a limit with the resources that use it.
type sharedLimit struct {
	limitInChain
	owners []string // such as "route orders"
}

// QuotasOf returns the quotas of a routing table by namespace: the limits that count each consumer over a long window.
// A limit that several resources share is listed once, with up to maxOwners of their names.
func QuotasOf(limiter *ratelimit.Limiter, table *gateway.Table) map[string]Quotas {
	type identity struct {
		key     ratelimit.Key
		options *RateLimit
	}

	all := map[string]Quotas{}
	known := map[identity]*sharedLimit{}
	for limit := range limitsInChains(limiter, table) {
		if !limit.isConsumerQuota() {
			continue
		}

		// With the zero client, the key identifies the limit itself.
		id := identity{key: limit.keyByClientID(limit.place, client{}), options: limit.RateLimit}
		shared := known[id]
		if shared == nil {
			shared = &sharedLimit{limitInChain: limit}
			known[id] = shared
			all[limit.namespace()] = append(all[limit.namespace()], shared)
		}
		shared.owners = append(shared.owners, limit.owner.Kind+" "+limit.owner.Name)
	}

	for _, shared := range known {
		slices.Sort(shared.owners)
		shared.owners = slices.Compact(shared.owners)
		shared.owners = shared.owners[:min(len(shared.owners), maxOwners)]
	}
	return all
}

// isConsumerQuota reports whether the limit counts each consumer separately, over a long window or a calendar period.
func (u limitInChain) isConsumerQuota() bool {
	_, perConsumer := u.clientOfConsumer(&resource.Consumer{Name: "any"}) // any consumer gives the same answer
	isShortWindow := u.Period == "" && time.Duration(u.Window) < ratelimit.MinQuotaWindow
	return perConsumer && !isShortWindow
}

// maxOwners bounds the resources that are named for one quota.
const maxOwners = 10

// Near returns the quotas that a consumer of their namespace has nearly used up.
func (qs Quotas) Near(consumer *resource.Consumer) (near []ratelimit.Quota) {
	for _, limit := range qs {
		consumerClient, _ := limit.clientOfConsumer(consumer)
		rule := limit.ruleOf(consumer.Plan)
		if rule.IsUnlimited() {
			continue
		}

		// A claim is a request to the limiter. This one only reads the count.
		claim := limit.newClaim(limit.place, consumerClient, rule)
		claim.Mode = limit.decideOnlyMode()
		used := limit.env.Limiter.Decide(&claim).Used
		if used == 0 || float64(used) < nearFraction*float64(rule.Limit()) {
			continue
		}

		quota := limit.currentQuota(claim)
		quota.Of = limit.owners
		near = append(near, *quota)
	}
	return near
}
