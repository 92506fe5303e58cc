package llm

import (
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// counts is what a response says about its tokens. Streams report running totals, so the highest value is kept.
type counts struct {
	input, cacheRead, cacheWrite int // Anthropic's input excludes the other two
	cached                       int // OpenAI's input includes it
	output, total                int
	hasInput, final              bool
	estimate                     int // of the output tokens
}

// tokens estimates the tokens of some bytes of text.
func tokens(size int) int { return (size + 3) / 4 }

// read takes in a usage object. last is false if a later one will have the output tokens.
func (c *counts) read(usage gjson.Result, last bool) {
	if !usage.IsObject() {
		return
	}
	set := func(to *int, paths ...string) (found bool) {
		for _, path := range paths {
			if v := usage.Get(path); v.Type == gjson.Number && v.Num >= 0 {
				*to, found = max(*to, int(min(v.Num, policy.MaxUsage))), true
			}
		}
		return found
	}
	input := set(&c.input, "prompt_tokens", "input_tokens")
	output := set(&c.output, "completion_tokens", "output_tokens")
	total := set(&c.total, "total_tokens")
	set(&c.cached, "prompt_tokens_details.cached_tokens", "input_tokens_details.cached_tokens")
	if !usage.Get("prompt_tokens").Exists() { // servers that translate to OpenAI's format send both forms
		set(&c.cacheRead, "cache_read_input_tokens")
		set(&c.cacheWrite, "cache_creation_input_tokens")
	}
	c.hasInput = c.hasInput || input || total
	c.final = c.final || last && (input || output || total)
}

// usage returns the reported counts, completed by estimates.
func (c *counts) usage(call *call) policy.Usage {
	u := policy.Usage{Input: c.input + c.cacheRead + c.cacheWrite, Cached: c.cached + c.cacheRead, Estimated: !c.final || !c.hasInput}
	u.Output = max(c.output, c.total-u.Input) // some servers count reasoning only in the total
	if !c.hasInput {
		u.Input = call.estimate
	}
	if !c.final && !call.embedding {
		u.Output = max(u.Output, c.estimate)
	}
	return u
}
