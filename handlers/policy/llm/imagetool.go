package llm

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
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

// readImageTool takes the tool's tokens from a response or an event, and counts the images that the tool has started.
func (c *responseCounts) readImageTool(doc gjson.Result) {
	u := firstOf(doc, "tool_usage.image_gen", "response.tool_usage.image_gen")
	c.images.input = max(c.images.input, highestCount(u, "input_tokens"))
	c.images.output = max(
		c.images.output, highestCount(u, "output_tokens"), highestCount(u, "total_tokens")-c.images.input,
	)

	if doc.Get("type").Str == "response.output_item.added" && doc.Get("item.type").Str == "image_generation_call" {
		c.startedImages++
	}
}

// imageTokens returns the tool's tokens. A stream reports them only in its last event, so they are estimated if the
// client has left before that, perhaps after receiving the image.
func (c *responseCounts) imageTokens() tokenCounts {
	if c.hasFinalUsage || c.images != (tokenCounts{}) {
		return c.images
	}
	return tokenCounts{output: c.startedImages * tokensPerImage}
}

// imageCost returns the cost of the tool's tokens, in millionths of the currency unit. If the tool's model has no known
// price, it returns the highest cost among the models of the service.
func (x *exchange) imageCost(images tokenCounts) float64 {
	u := usage{Usage: policy.Usage{Input: images.input, Output: images.output}}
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
