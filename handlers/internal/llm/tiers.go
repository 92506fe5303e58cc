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
	service string // service_tier, or Gemini's serviceTier
	speed   string // Anthropic's fast mode
}

// defaultTiers are the providers' names for their ordinary service, which a client can always ask for.
var defaultTiers = []string{"", "auto", "default", "standard", "standard_only", "on_demand"}

// flexTier costs less than the default at every provider, so a client can ask for it even if a price does not list it.
const flexTier = "flex"

// vertexTiers has the tiers by the trafficType with which Vertex AI reports them.
var vertexTiers = map[string]string{
	"ON_DEMAND":          "standard",
	"ON_DEMAND_FLEX":     flexTier,
	"ON_DEMAND_PRIORITY": "priority",
}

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
	values, err := uniqueMembers(gjson.ParseBytes(body), "service_tier", "serviceTier", "speed")
	if err != nil {
		return tier{}, err
	}

	// The values are in the order of the names above.
	snakeCase, camelCase := serviceTierName(values[0]), serviceTierName(values[1])
	if snakeCase != "" && camelCase != "" && snakeCase != camelCase {
		return tier{}, badRequest("service_tier and serviceTier name different tiers. Remove one of them.")
	}

	// Str is empty for a number, such as the speed of generated speech. A clone does not keep the prompt in memory.
	return tier{service: cmp.Or(snakeCase, camelCase), speed: strings.Clone(values[2].Str)}, nil
}

// serviceTierName returns the tier that the value of a member such as service_tier names, or "" if it names none.
func serviceTierName(value gjson.Result) string {
	// Google's APIs also accept the number of a tier, so a value that is no string must not pass for the default.
	name := value.String()
	if name == "unspecified" { // Gemini
		return ""
	}
	return strings.Clone(name)
}

// read takes the tier from a response or an event, if that names one.
func (t *tier) read(doc gjson.Result) {
	service := serviceTierName(firstOf(doc,
		"service_tier", "response.service_tier", "usage.service_tier", "message.usage.service_tier",
		"interaction.service_tier", "usageMetadata.serviceTier",
	))
	trafficType := doc.Get("usageMetadata.trafficType").Str
	speed := firstOf(doc, "usage.speed", "message.usage.speed")

	// The first events of the Responses API repeat the request's auto, before the provider has chosen.
	if service != "auto" {
		t.service = cmp.Or(service, vertexTiers[trafficType], t.service)
	}
	t.speed = cmp.Or(strings.Clone(speed.Str), t.speed)
}

// unlistedTier returns the member of a requested tier that the price does not list, or "". p may be nil.
func (p *price) unlistedTier(requested tier) string {
	if p == nil {
		return ""
	}

	for _, name := range []string{requested.service, requested.speed} {
		if _, listed := p.tiers[name]; !listed && name != flexTier && !slices.Contains(defaultTiers, name) {
			return name
		}
	}
	return ""
}

// tierFactor returns the factor by which the tier multiplies the cost, given the tiers that the request and its
// response name. p may be nil.
func (p *price) tierFactor(requested, served tier) float64 {
	if p == nil {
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
// and stores that tier in c.tier. An entry without a price allows any tier.
func (l *LLM) entriesAllowingTier(c *call, entries []Entry) ([]Entry, error) {
	if !c.hasPrices {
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
			"The tier %.50q is not available for the model %q. Remove service_tier, serviceTier or speed.",
			refusedTier, c.model,
		)
	}
	return entries, nil
}

// tierHeaders select the tier at Azure, Vertex AI and Amazon Bedrock.
var tierHeaders = []string{"X-Ms-Service-Tier", "X-Vertex-Ai-Llm-Shared-Request-Type", "X-Amzn-Bedrock-Service-Tier"}

// restrictTierHeaders removes from an attempt's header the tiers that the client has chosen, but that the entry's price
// does not list.
func (x *exchange) restrictTierHeaders(header http.Header) {
	if x.entry.price == nil {
		return
	}

	for _, field := range tierHeaders {
		names := header[field]
		delete(header, field)
		for _, name := range names {
			// The other defaultTiers are not safe here: in Azure's header, auto means priority.
			_, listed := x.entry.price.tiers[name]
			if listed || name == "default" || name == flexTier || !x.isClientsTier(field, name) {
				header.Add(field, name)
			}
		}
	}
}

// isClientsTier reports whether a value of one of tierHeaders comes from the client, and not from an earlier step.
func (x *exchange) isClientsTier(field, name string) bool {
	sent := x.state.EnsureExtra().ClientHeader[field]
	return slices.Contains(sent, name) && !x.state.Script.HasSetHeader(field, name)
}

// outgoingTier returns the tier that a request to the provider asks for. body is nil if it has the client's.
func (x *exchange) outgoingTier(header http.Header, body []byte) tier {
	requested := x.call.tier
	price := x.priceOf(x.model)
	if price == nil {
		return requested
	}

	if body != nil {
		// A module has written the body. If that is ambiguous, the response decides.
		requested, _ = requestedTier(body)
	}
	for _, field := range tierHeaders {
		for _, name := range header[field] {
			// Other providers ignore the header, so it cannot lower the price of the body's tier.
			if price.tiers[name] > price.tiers[requested.service] {
				requested.service = name
			}
		}
	}
	return requested
}
