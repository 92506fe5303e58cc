package llm

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/llmapi"
)

// tokenCounts has numbers of tokens by kind. input includes cached and cacheWrite.
type tokenCounts struct {
	input, cached, cacheWrite, output int
	longCacheWrites
}

// longCacheWrites are the parts of the cache writes that a provider keeps for longer, at a higher price.
type longCacheWrites struct {
	oneHourCacheWrite    int // Anthropic's
	twelveHourCacheWrite int // OpenAI's
}

func (c *tokenCounts) add(other tokenCounts) {
	c.input += other.input
	c.cached += other.cached
	c.cacheWrite += other.cacheWrite
	c.oneHourCacheWrite += other.oneHourCacheWrite
	c.twelveHourCacheWrite += other.twelveHourCacheWrite
	c.output += other.output
}

// usage is what one model has used.
type usage struct {
	policy.Usage
	longCacheWrites
}

// iteration is work that Anthropic reports beside the message, such as compaction or an advisor.
type iteration struct {
	model string
	tokenCounts
}

// responseCounts is what a response says about its tokens.
type responseCounts struct {
	tokenCounts
	model      string // the model that the response names, or ""
	errorCode  string // the provider's code for the error that the response reports, or ""
	iterations []iteration
	stored     storedRefs // the IDs of objects that the provider has stored

	// Only the cost depends on the fields after hasPrices, so they are read only if it is set.
	hasPrices bool
	tier      tier // the provider's service tier, which affects the price
	images    imageCounts

	hasFinalUsage      bool // whether the token counts cover all text so far
	reportsZeroInput   bool // whether the response says that there was no input
	failedBeforeOutput bool // whether the response has reported an error before any text
	errorIsClients     bool // whether its error says that the request is invalid
	awaitsUsage        bool // whether all text seems to have been sent, so that usage is next
	binary             bool // whether the body is audio or an image
	streamedBytes      int  // bytes of text in events
	outputEstimate     int  // estimated number of output tokens
}

// updateFrom updates the counts from a response body or from one event of a stream. It also notes errors, the model and
// the IDs of stored objects.
func (c *responseCounts) updateFrom(doc gjson.Result) {
	reportedError := firstOf(doc, "error", "response.error")
	if reportedError.IsObject() || reportedError.Str != "" || doc.Get("type").Str == "error" {
		c.failedBeforeOutput = c.streamedBytes == 0 // an error in the middle of a stream does not undo its usage
		c.errorCode = errorCodeOf(doc)
		c.errorIsClients = blamesClient(doc)
	}

	c.stored.read(doc)
	if c.model == "" {
		if name := firstOf(doc, "model", "response.model", "message.model").Str; isValidModelName(name) {
			c.model = strings.Clone(name)
		}
	}
	if c.hasPrices {
		c.tier.read(doc)
		c.images.read(doc)
	}

	// Use the reader of the first API whose characteristic members the document has.
	for _, api := range usageReaders {
		if firstOf(doc, api.markers...).Type != gjson.Null {
			api.read(c, doc)
			return
		}
	}
}

// addOutput adds size bytes of streamed output to the estimate.
func (c *responseCounts) addOutput(size int) {
	if size > 0 {
		c.streamedBytes += max(size, bytesPerToken) // at least one token
		c.outputEstimate = estimateTokens(messageMarkup + c.streamedBytes)
	}
}

// clampCount converts a reported number to a count between 0 and policy.MaxUsage.
func clampCount(n float64) int {
	if n > 0 { // and not NaN
		return int(min(n, policy.MaxUsage))
	}
	return 0
}

// usageByModel returns the reported counts, completed by estimates. The first element is for the request's own model,
// and has no model name. Any others are for the models that the request's tools name. The result is empty for an error
// response without counts.
func (c *responseCounts) usageByModel(call *call) []usage {
	if c.failedBeforeOutput && c.tokenCounts == (tokenCounts{}) {
		return nil
	}

	// Anthropic reports extra work, such as compaction, beside the message. Charge it to the model that did it if a
	// tool of the request names that model, and otherwise to the request's own model.
	all := []usage{c.ownUsage(call)}
	for _, extra := range c.iterations {
		if slices.Contains(call.toolModels, extra.model) {
			ofTool := usage{Model: extra.model}
			ofTool.addCounts(extra.tokenCounts)
			all = append(all, ofTool)
		} else {
			all[0].addCounts(extra.tokenCounts)
		}
	}
	return all
}

// ownUsage returns the counts of the message itself, with estimates for those that the response lacks.
func (c *responseCounts) ownUsage(call *call) usage {
	own := usage{Estimated: !c.hasFinalUsage}
	own.addCounts(c.tokenCounts)

	// Estimate the input if the response does not report it, unless it shows that there was none.
	inputUnreported := c.input == 0 && c.iterations == nil
	inputExpected := !c.hasFinalUsage || (c.output > 0 && !c.reportsZeroInput)
	if inputUnreported && inputExpected {
		own.Input = call.inputEstimate
		own.Estimated = true
	}
	// Estimate the output of an unfinished response from its text. Embeddings, audio and images have none.
	if !c.hasFinalUsage && call.kind != llmapi.Embeds && !c.binary {
		own.Output = max(own.Output, c.outputEstimate)
	}
	return own
}

func (u *usage) addCounts(counts tokenCounts) {
	u.Input += counts.input
	u.Cached += counts.cached
	u.Output += counts.output
	u.CacheWrite += counts.cacheWrite
	u.oneHourCacheWrite += counts.oneHourCacheWrite
	u.twelveHourCacheWrite += counts.twelveHourCacheWrite
}
