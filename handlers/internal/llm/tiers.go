package llm

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// tier is the class of service at which a provider processes a request. A member is "" if it is not named.
type tier struct {
	service string // service_tier
	speed   string // Anthropic's fast mode
}

// defaultTiers are the providers' names for their ordinary service, which a client can always ask for.
var defaultTiers = []string{"", "auto", "default", "standard", "standard_only", "on_demand"}

const maxTierFactor = 1000

// parseTiers decodes and validates the price factors by tier, such as {"priority": 2}. field is the path of the option,
// for errors.
func parseTiers(field string, data json.RawMessage) (map[string]float64, error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(data, &members) != nil || members == nil {
		return nil, policy.OptionError(field, "must have a factor for each tier, such as { priority: 2, flex: 0.5 }")
	}

	tiers := make(map[string]float64, len(members))
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if slices.Contains(defaultTiers, name) {
			return nil, policy.OptionError(
				field, "lists %q, which is the default tier: remove it, because input and output are its price", name,
			)
		}

		factor, valid := parseAmount(members[name], maxTierFactor)
		if !valid {
			return nil, policy.OptionError(field+"."+name, "must be a number from 0 to %d", maxTierFactor)
		}
		tiers[name] = factor
	}
	return tiers, nil
}

// requestedTier returns the tier that a request body asks for.
func requestedTier(body []byte) (tier, error) {
	values, err := uniqueMembers(gjson.ParseBytes(body), "service_tier", "speed")
	if err != nil {
		return tier{}, err
	}

	// Str is empty for a number, such as the speed of generated speech. A clone does not keep the prompt in memory.
	// The values are in the order of the names above.
	return tier{service: strings.Clone(values[0].Str), speed: strings.Clone(values[1].Str)}, nil
}

// read takes the tier from a response or an event, if that names one.
func (t *tier) read(doc gjson.Result) {
	service := firstOf(doc, "service_tier", "response.service_tier", "usage.service_tier", "message.usage.service_tier")
	speed := firstOf(doc, "usage.speed", "message.usage.speed")

	// The first events of the Responses API repeat the request's auto, before the provider has chosen.
	if service.Str != "auto" {
		t.service = cmp.Or(strings.Clone(service.Str), t.service)
	}
	t.speed = cmp.Or(strings.Clone(speed.Str), t.speed)
}

// unlistedTier returns the member of a requested tier that the price does not list, or "". p may be nil.
func (p *price) unlistedTier(requested tier) string {
	if p == nil {
		return ""
	}

	for _, name := range []string{requested.service, requested.speed} {
		if _, listed := p.tiers[name]; !listed && !slices.Contains(defaultTiers, name) {
			return name
		}
	}
	return ""
}

// tierFactor returns the factor by which the tier multiplies the cost, given the tiers that the request and its
// response name. p may be nil.
func (p *price) tierFactor(requested, served tier) float64 {
	if p == nil || p.tiers == nil {
		return 1
	}
	return p.factorOf(requested.service, served.service) * p.factorOf(requested.speed, served.speed)
}

// factorOf is tierFactor for one member of a tier.
func (p *price) factorOf(requested, served string) float64 {
	if factor, listed := p.tiers[served]; listed {
		return factor
	}
	if served != "" && slices.Contains(defaultTiers, served) {
		return 1
	}

	// The response names no tier, or has another name for it. The provider may have ignored the requested tier, so the
	// request alone earns no discount.
	return max(p.tiers[requested], 1)
}

// entriesAllowingTier returns those of a model's entries whose price allows the tier that the request body asks for,
// and stores that tier in c.tier. If no entry declares tiers, it returns all entries without reading the body.
// Otherwise a price without tiers allows only the default, so that a client cannot get a more expensive tier from a
// fallback.
func (l *LLM) entriesAllowingTier(c *call, entries []Entry) ([]Entry, error) {
	c.hasTiers = slices.ContainsFunc(entries, Entry.hasTiers)
	if !c.hasTiers {
		return entries, nil
	}

	var err error
	c.tier, err = requestedTier(*c.originalBody.Load())
	if err != nil {
		return nil, err
	}

	refusedTier := entries[0].price.unlistedTier(c.tier) // for the error; DeleteFunc clears the entries
	entries = slices.DeleteFunc(entries, func(e Entry) bool { return e.price.unlistedTier(c.tier) != "" })
	if len(entries) == 0 {
		return nil, badRequest(
			"The tier %.50q is not available for the model %q. Remove service_tier or speed.", refusedTier, c.model,
		)
	}
	return entries, nil
}

func (e Entry) hasTiers() bool { return e.price != nil && e.price.tiers != nil }

// tierHeader selects the tier at Azure, where it overrides the body.
const tierHeader = "X-Ms-Service-Tier"

// restrictTierHeader removes from an attempt's header the tiers that the client has chosen, but that the entry's price
// does not list. It returns the tier that the attempt then asks for.
func (x *exchange) restrictTierHeader(header http.Header) tier {
	requested := x.call.tier
	if !x.call.hasTiers || x.entry.price == nil {
		return requested
	}

	factors := x.entry.price.tiers
	names := header[tierHeader]
	delete(header, tierHeader)
	for _, name := range names {
		// The other defaultTiers are not safe here: in this header, auto means priority.
		factor, listed := factors[name]
		if !listed && name != "default" && x.isClientsTier(name) {
			continue
		}
		header.Add(tierHeader, name)

		// Other providers ignore the header, so it cannot lower the price of the body's tier.
		if factor > factors[requested.service] {
			requested.service = name
		}
	}
	return requested
}

// isClientsTier reports whether a value of tierHeader comes from the client, and not from an earlier step.
func (x *exchange) isClientsTier(name string) bool {
	sent := x.state.EnsureExtra().ClientHeader[tierHeader]
	return slices.Contains(sent, name) && !x.state.Script.HasSetHeader(tierHeader, name)
}
