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

// price has the cost of a million tokens of each kind, which is also that of one token in millionths. It is nil for a
// model without a price.
type price map[string]float64

// The kinds of tokens.
const (
	inputPrice      = "input"
	outputPrice     = "output"
	cachedPrice     = "cached"
	cacheWritePrice = "cache_write"
	hourWritePrice  = "cache_write_1h"
)

const maxPrice = 1_000_000

// parsePrice validates the option at field, and fills in its defaults.
func parsePrice(field string, data json.RawMessage) (price, error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(data, &members) != nil || members[inputPrice] == nil || members[outputPrice] == nil {
		return nil, policy.OptionError(field,
			"must have input and output per million tokens, such as { input: 0.25, output: 2 }; either can be 0")
	}
	p := price{}
	for _, kind := range []struct{ name, fallback string }{
		{inputPrice, ""},
		{outputPrice, ""},
		{cachedPrice, inputPrice},
		{cacheWritePrice, inputPrice},
		{hourWritePrice, cacheWritePrice},
	} {
		value := members[kind.name]
		n, err := strconv.ParseFloat(strings.Trim(string(value), `"`), 64) // a variable yields a string
		switch {
		case value == nil:
			p[kind.name] = p[kind.fallback]
		case err == nil && n >= 0 && n <= maxPrice:
			p[kind.name] = n
		default:
			return nil, policy.OptionError(field+"."+kind.name, "must be a number from 0 to %d", maxPrice)
		}
		delete(members, kind.name)
	}
	if len(members) > 0 {
		return nil, policy.OptionError(field,
			"has the unknown member %.50q: a price has input, output, cached, cache_write and cache_write_1h",
			slices.Sorted(maps.Keys(members))[0])
	}
	return p, nil
}

// cost returns the cost of some tokens in millionths.
func (p price) cost(u usage) float64 {
	of := func(kind string, tokens int) float64 { return p[kind] * float64(max(tokens, 0)) }
	return of(inputPrice, u.Input-u.Cached-u.CacheWrite) + of(cachedPrice, u.Cached) + of(outputPrice, u.Output) +
		of(cacheWritePrice, u.CacheWrite-u.hourWrite) + of(hourWritePrice, u.hourWrite)
}

// priceOf returns the price of a model, by the name that the provider of the current attempt has for it. A tool or a
// hook can name the model of another entry.
func (x *exchange) priceOf(model string) price {
	if model == x.entry.Model {
		return x.entry.price
	}
	for _, e := range x.pricedEntries {
		if e.Model == model && cmp.Or(e.Service, x.service) == cmp.Or(x.entry.Service, x.service) {
			return e.price
		}
	}
	return nil
}

// priced reports whether all models of an outgoing request have a price. If so, its model is the one to charge.
func (x *exchange) priced(r *http.Request) bool {
	model := x.modelOf(r)
	unpriced := func(name string) bool { return x.priceOf(name) == nil }
	if r.GetBody == nil || unpriced(model) || slices.ContainsFunc(x.call.toolModels, unpriced) {
		return false
	}
	x.model = model
	return true
}
