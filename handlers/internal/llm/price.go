package llm

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// price is what a model costs.
type price struct {
	// perMillion has the cost of a million tokens of each kind. The same number is the cost of one token in millionths
	// of the currency unit.
	perMillion map[string]float64

	// tiers has the price factor of each of the provider's service tiers that clients can ask for.
	tiers map[string]float64
}

// The kinds of tokens.
const (
	inputPrice        = "input"
	outputPrice       = "output"
	cachedPrice       = "cached"
	cacheWritePrice   = "cache_write"
	hourWritePrice    = "cache_write_1h"
	halfDayWritePrice = "cache_write_12h"
)

// tokenKinds lists the kinds of tokens. Each comes after the fallback whose price it has if its own is omitted.
var tokenKinds = []struct{ name, fallback string }{
	{inputPrice, ""},
	{outputPrice, ""},
	{cachedPrice, inputPrice},
	{cacheWritePrice, inputPrice},
	{hourWritePrice, cacheWritePrice},
	{halfDayWritePrice, hourWritePrice},
}

const maxPrice = 1_000_000

// parsePrice parses and validates a price. field is the option's path, for errors. An omitted kind of token costs the
// same as its fallback: for example, cached tokens then cost as much as input.
func parsePrice(field string, data json.RawMessage) (*price, error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(data, &members) != nil || members[inputPrice] == nil || members[outputPrice] == nil {
		return nil, policy.OptionError(field,
			"must have input and output per million tokens, such as { input: 0.25, output: 2 }; either can be 0")
	}

	p := &price{perMillion: map[string]float64{}}
	for _, kind := range tokenKinds {
		value := members[kind.name]
		if value == nil {
			p.perMillion[kind.name] = p.perMillion[kind.fallback]
			continue
		}

		amount, valid := parseAmount(value, maxPrice)
		if !valid {
			return nil, policy.OptionError(field+"."+kind.name, "must be a number from 0 to %d", maxPrice)
		}
		p.perMillion[kind.name] = amount
		delete(members, kind.name) // so that only unknown members remain
	}

	if value := members["tiers"]; value != nil {
		tiers, err := parseTiers(field+".tiers", value)
		if err != nil {
			return nil, err
		}
		p.tiers = tiers
		delete(members, "tiers")
	}

	if len(members) > 0 {
		return nil, policy.OptionError(field,
			"has the unknown member %.50q: a price has input, output, cached, cache_write, cache_write_1h, "+
				"cache_write_12h and tiers",
			slices.Sorted(maps.Keys(members))[0])
	}
	return p, nil
}

// parseAmount reads a number from 0 to limit. It may be in quotes, because a variable yields a string.
func parseAmount(value json.RawMessage, limit float64) (n float64, valid bool) {
	n, err := strconv.ParseFloat(strings.Trim(string(value), `"`), 64)
	return n, err == nil && n >= 0 && n <= limit
}

// cost returns the cost of some tokens in millionths of the currency unit. It is 0 for a nil price.
func (p *price) cost(u usage) float64 {
	if p == nil {
		return 0
	}

	costOf := func(kind string, tokens int) float64 { return p.perMillion[kind] * float64(max(tokens, 0)) }
	return costOf(inputPrice, u.Input-u.Cached-u.CacheWrite) +
		costOf(cachedPrice, u.Cached) +
		costOf(outputPrice, u.Output) +
		costOf(cacheWritePrice, u.CacheWrite-u.oneHourCacheWrite-u.twelveHourCacheWrite) +
		costOf(hourWritePrice, u.oneHourCacheWrite) +
		costOf(halfDayWritePrice, u.twelveHourCacheWrite)
}

// priceOf returns the price of a model, or nil. model is the name that the provider of the current attempt has for it.
// A tool or a hook can name the model of another entry.
func (x *exchange) priceOf(model string) *price {
	if model == x.entry.Model {
		return x.entry.price
	}
	for _, e := range x.pricedEntries {
		if e.Model == model && x.usesServiceOf(e) {
			return e.price
		}
	}
	return nil
}

// usesServiceOf reports whether the current attempt goes to the service of an entry.
func (x *exchange) usesServiceOf(e Entry) bool {
	return cmp.Or(e.Service, x.service) == cmp.Or(x.entry.Service, x.service)
}

// recordModelIfPriced reports whether all models of an outgoing request have a price. If so, it records the request's
// model as the one to charge.
func (x *exchange) recordModelIfPriced(r *http.Request) bool {
	body := replacedBody(r)
	model := x.modelIn(body)
	if r.GetBody == nil || !x.canPrice(model, body) {
		return false
	}
	x.model = model
	return true
}

// canPrice reports whether a model and the models of the call's tools have a price. body is that of the outgoing
// request, or nil if it is the client's.
func (x *exchange) canPrice(model string, body []byte) bool {
	unpriced := func(name string) bool { return x.priceOf(name) == nil }
	if unpriced(model) || slices.ContainsFunc(x.call.toolModels, unpriced) {
		return false
	}

	// A module may choose any tier itself. But if it changes the model and keeps the client's tier, the new model's
	// price must list that.
	written, _ := requestedTier(body)
	return written != x.call.tier || x.priceOf(model).unlistedTier(written) == ""
}
