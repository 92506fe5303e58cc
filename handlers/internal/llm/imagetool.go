package llm

import (
	"strings"

	"github.com/tidwall/gjson"
)

// The tool image_generation of the Responses API runs a second model. A response reports that model's tokens in
// tool_usage instead of usage, and does not name the model.

// tokensPerImage is the estimate for an image whose tokens were not reported. It assumes a large image in high quality.
const tokensPerImage = 6000

// imageToolModel returns the model that a request body names for the tool image_generation. It is "" unless the body
// has exactly one such tool, and also if the provider could read the body in another way.
func imageToolModel(body []byte) string {
	members, err := uniqueMembers(gjson.ParseBytes(body), "tools")
	if err != nil {
		return ""
	}

	var models []string
	for _, tool := range members[0].Array() { // members[0] is tools
		values, err := uniqueMembers(tool, "type", "model")
		if err != nil {
			return ""
		}
		toolType, model := values[0].Str, values[1].Str
		if toolType == "image_generation" {
			models = append(models, model)
		}
	}

	if len(models) != 1 {
		return ""
	}
	return strings.Clone(models[0]) // a copy does not keep the whole body in memory
}

// imageCounts is what a response shows of the tool's work.
type imageCounts struct {
	tokens     tokenCounts
	isReported bool // whether the response's usage comes with that of the tool

	// A stream announces each image in an event, and usually lists it again in the output of its last event.
	announced, listed imageCalls
}

// imageCalls counts calls of the tool.
type imageCalls struct{ total, failed int }

func isImageCall(item gjson.Result) bool { return item.Get("type").Str == "image_generation_call" }

func isFailedImageCall(item gjson.Result) bool {
	return isImageCall(item) && item.Get("status").Str == "failed"
}

// addItems counts the calls among the items of a response's output.
func (c *imageCalls) addItems(items gjson.Result) {
	for _, item := range items.Array() {
		if isImageCall(item) {
			c.total++
		}
		if isFailedImageCall(item) {
			c.failed++
		}
	}
}

// read takes the tool's tokens from a response or an event, and counts the calls in an event. Those in a response
// without events are counted by [objectReader].
func (c *imageCounts) read(doc gjson.Result) {
	u := firstOf(doc, "tool_usage.image_gen", "response.tool_usage.image_gen")
	c.tokens.input = max(c.tokens.input, highestCount(u, "input_tokens"))
	c.tokens.output = max(
		c.tokens.output, highestCount(u, "output_tokens"), highestCount(u, "total_tokens")-c.tokens.input,
	)
	if firstOf(doc, "usage", "response.usage").IsObject() {
		c.isReported = u.IsObject()
	}

	switch event := doc.Get("type").Str; {
	case event == "response.output_item.added" && isImageCall(doc.Get("item")):
		c.announced.total++
	case event == "response.output_item.done" && isFailedImageCall(doc.Get("item")):
		c.announced.failed++
	}

	if output := doc.Get("response.output"); output.IsArray() {
		c.listed = imageCalls{} // each such event has the whole output so far
		c.listed.addItems(output)
	}
}

// imageTokens returns the tool's tokens, or an estimate. Not every provider reports them, and a stream does so only in
// its last event, before which the client may leave with its image.
func (c *responseCounts) imageTokens() tokenCounts {
	images := &c.images
	if (c.hasFinalUsage && images.isReported) || images.tokens != (tokenCounts{}) {
		return images.tokens
	}

	total := max(images.announced.total, images.listed.total)
	failed := max(images.announced.failed, images.listed.failed)
	return tokenCounts{output: max(total-failed, 0) * tokensPerImage}
}

// imageCost returns the cost of the tool's tokens, in millionths of the currency unit. If the tool's model has no known
// price, it returns the highest cost among the models of the service.
func (x *exchange) imageCost(images tokenCounts) float64 {
	u := usage{Input: images.input, Output: images.output}
	if p := x.priceOf(x.imageModel); p != nil {
		return p.cost(u)
	}

	highestCost := 0.0
	for _, e := range x.pricedEntries {
		if x.usesServiceOf(e) {
			highestCost = max(highestCost, e.price.cost(u))
		}
	}
	return highestCost
}
