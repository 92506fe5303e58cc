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
	compacted, summary           int // Anthropic's input and output for compaction, which the others exclude
	hasInput, final              bool
	ending                       bool // whether all text seems to have been sent, so that usage is next
	binary                       bool // whether the body is audio or an image
	estimate                     int  // of the output tokens
}

// tokens estimates the tokens of some bytes of text.
func tokens(size int) int { return (size + 3) / 4 }

// maxEncoded is the most bytes of a run of base64 that count towards an estimate. Such runs are images or files, which
// take far fewer tokens than their size suggests.
const maxEncoded = 8 << 10

type estimator struct{ size, run int }

// add takes in a part, and returns the estimate so far.
func (e *estimator) add(p []byte) int {
	for _, c := range p {
		if e.run++; c <= '"' || c >= '{' { // a space, a quote, or a byte of another script
			e.run = 0
		}
		if e.run <= maxEncoded {
			e.size++
		}
	}
	return tokens(e.size)
}

// read takes in a usage object. last is false if a later one will have the output tokens.
func (c *counts) read(usage gjson.Result, last bool) {
	if !usage.IsObject() {
		return
	}
	set := func(to *int, paths ...string) (found bool) {
		for _, path := range paths {
			if v := usage.Get(path); v.Type == gjson.Number && v.Num > 0 { // some servers send zeros until the end
				*to, found = max(*to, bounded(v.Num)), true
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
	compacted, summary := 0.0, 0.0
	for _, step := range usage.Get(`iterations.#(type=="compaction")#`).Array() {
		compacted += step.Get("input_tokens").Num + step.Get("cache_read_input_tokens").Num + step.Get("cache_creation_input_tokens").Num
		summary += step.Get("output_tokens").Num
	}
	c.compacted, c.summary = max(c.compacted, bounded(compacted)), max(c.summary, bounded(summary))
	c.hasInput = c.hasInput || input || total || c.cacheRead+c.cacheWrite > 0
	c.final = c.final || last && (input || output || total)
}

func bounded(n float64) int { return int(max(min(n, policy.MaxUsage), 0)) }

// usage returns the reported counts, completed by estimates.
func (c *counts) usage(call *call) policy.Usage {
	u := policy.Usage{Input: c.input + c.cacheRead + c.cacheWrite, Cached: c.cached + c.cacheRead, Estimated: !c.final || !c.hasInput}
	u.Output = max(c.output, c.total-u.Input) // some servers count reasoning only in the total
	if !c.hasInput {
		u.Input = call.estimate
	}
	if !c.final && !call.embedding && !c.binary {
		u.Output = max(u.Output, c.estimate)
	}
	u.Input, u.Output = u.Input+c.compacted, u.Output+c.summary
	return u
}
