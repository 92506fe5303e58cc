package llm

import (
	"cmp"
	"slices"

	"github.com/tidwall/gjson"
)

// usageReaders has one reader for each API. Markers are JSON paths. A response or an event goes to the first reader
// that finds one of its markers in it. The request's path does not decide, because rewrites and hooks can send a
// request to another API.
var usageReaders = []struct {
	markers []string
	read    func(*responseCounts, gjson.Result)
}{
	{[]string{"usage.prompt_tokens", "usage.completion_tokens", "x_groq.usage"}, readChat},
	{[]string{"response.usage", "usage.input_tokens_details"}, readResponses},
	{[]string{"message.usage", "usage.input_tokens", "usage.output_tokens"}, readMessages},
	{
		[]string{
			"usage.billed_units", "usage.tokens", "delta.usage", "meta.billed_units", "meta.tokens.input_tokens",
			"response.meta.billed_units",
		},
		readCohere,
	},
	{[]string{"usage.total_input_tokens", "interaction.usage", "usageMetadata"}, readGemini},
	{[]string{"prompt_eval_count", "eval_count"}, readOllama},
	{[]string{"usage.total_tokens"}, readTotal},
}

// reportMembers are the members of a response that say what it has cost, and what the provider has stored.
var reportMembers = []string{
	`"usage"`, `"error"`, `"x_groq"`, `"meta"`, `"usageMetadata"`, `"prompt_eval_count"`, `"eval_count"`,
	`"id"`, `"object"`, `"conversation"`, `"container"`, `"output"`, `"store"`, `"model"`,
	`"service_tier"`, `"tool_usage"`,
}

// firstOf returns the first value at one of the paths that is present and not null.
func firstOf(object gjson.Result, paths ...string) (value gjson.Result) {
	for _, path := range paths {
		value = object.Get(path)
		if value.Type != gjson.Null {
			break
		}
	}
	return value
}

// highestCount returns the highest count at any of the paths, or 0.
func highestCount(object gjson.Result, paths ...string) (n int) {
	for _, path := range paths {
		n = max(n, clampCount(object.Get(path).Num))
	}
	return n
}

// readChat reads the token counts of OpenAI's Chat Completions, Completions and embeddings, and of the servers that
// imitate them, from a response or one event of a stream. It updates c, whose counts only grow.
func readChat(c *responseCounts, doc gjson.Result) {
	usage := firstOf(doc, "usage", "x_groq.usage")
	input := highestCount(usage, "prompt_tokens")
	output := highestCount(usage, "completion_tokens")
	total := highestCount(usage, "total_tokens")
	if input+output+total == 0 { // some servers send zeros until the end, and some never count
		return
	}

	c.input = max(c.input, input)
	if c.input == 0 {
		c.input = max(total-output, 0)
		c.reportsZeroInput = total == output
	}
	c.output = max(c.output, output, total-c.input) // xAI and Gemini count reasoning only in the total
	c.hasFinalUsage = true

	cached := highestCount(
		usage, "prompt_tokens_details.cached_tokens",
		// These are the names that Mistral, DeepSeek, Moonshot and proxies of Anthropic use.
		"num_cached_tokens", "prompt_cache_hit_tokens", "cached_tokens", "cache_read_input_tokens",
	)
	written := highestCount(usage, "prompt_tokens_details.cache_write_tokens", "cache_creation_input_tokens")
	c.cached = max(c.cached, cached)
	c.cacheWrite = max(c.cacheWrite, written)
}

// readResponses reads OpenAI's Responses and images.
func readResponses(c *responseCounts, doc gjson.Result) {
	usage := firstOf(doc, "response.usage", "usage")
	status := doc.Get("response.status").Str

	c.input = highestCount(usage, "input_tokens")
	c.cached = highestCount(usage, "input_tokens_details.cached_tokens")
	c.cacheWrite = highestCount(usage, "input_tokens_details.cache_write_tokens")
	c.twelveHourCacheWrite = highestCount(usage, "input_tokens_details.cache_write_tokens_details.ttl_12h_tokens")
	c.output = max(highestCount(usage, "output_tokens"), highestCount(usage, "total_tokens")-c.input)
	c.hasFinalUsage = usage.Get("input_tokens").Type == gjson.Number && status != "in_progress" && status != "queued"
}

// readMessages reads the token counts of Anthropic's Messages. In a stream, the counts of the event message_delta
// replace those of message_start, and can be lower.
func readMessages(c *responseCounts, doc gjson.Result) {
	usage := firstOf(doc, "message.usage", "usage")
	readMessageInput(c, usage)

	c.output = max(highestCount(usage, "output_tokens"), highestCount(usage, "total_tokens")-c.input)
	// Only message_start has message.usage. Its counts are final only if the message has already stopped.
	c.hasFinalUsage = !doc.Get("message.usage").Exists() || doc.Get("message.stop_reason").Type == gjson.String

	if iterations := usage.Get("iterations").Array(); len(iterations) > 0 {
		readIterations(c, iterations, messageTokens(usage))
	}
}

// readMessageInput replaces the input and cache counts of c with those in Anthropic's usage, if it reports any input.
func readMessageInput(c *responseCounts, usage gjson.Result) {
	reported := messageTokens(usage)
	if reported.input <= 0 {
		return
	}

	if firstOf(usage, "cache_read_input_tokens", "cache_creation_input_tokens", "iterations").Type == gjson.Null {
		// The event has no cache counts, so the earlier ones still apply.
		c.input = reported.input + c.cached + c.cacheWrite
		return
	}

	replaceMessageCounts(c, reported)
}

// replaceMessageCounts replaces the counts of an earlier event.
func replaceMessageCounts(c *responseCounts, reported tokenCounts) {
	// message_delta may repeat the total of cache writes without saying how many of them last for an hour.
	oneHourWrite := cmp.Or(reported.oneHourCacheWrite, c.oneHourCacheWrite)
	c.tokenCounts = reported
	c.oneHourCacheWrite = min(oneHourWrite, reported.cacheWrite)
}

// readIterations reads Anthropic's usage.iterations, which lists all that is billed. The outer counts cover only the
// model that has answered, so they count only if the list has no message.
func readIterations(c *responseCounts, items []gjson.Result, outer tokenCounts) {
	isFallback := func(item gjson.Result) bool { return item.Get("type").Str == "fallback_message" }
	hasFallback := slices.ContainsFunc(items, isFallback)

	var messages tokenCounts
	c.iterations = nil
	for _, item := range items {
		counts := messageTokens(item)
		switch {
		case isFallback(item):
			messages.add(counts)
		case item.Get("type").Str != "message":
			c.iterations = append(c.iterations, iteration{model: item.Get("model").Str, tokenCounts: counts})
		case hasFallback && counts.output == 0:
			// Anthropic bills an attempt that is declined before any output only for some reasons, which change.
		default:
			messages.add(counts)
		}
	}
	replaceMessageCounts(c, cmp.Or(messages, outer))
}

// messageTokens converts Anthropic's counts, whose input_tokens exclude the cache.
func messageTokens(usage gjson.Result) tokenCounts {
	cached := highestCount(usage, "cache_read_input_tokens")
	written := highestCount(usage, "cache_creation_input_tokens")
	writtenForOneHour := highestCount(usage, "cache_creation.ephemeral_1h_input_tokens")
	return tokenCounts{
		input:             highestCount(usage, "input_tokens") + cached + written,
		cached:            cached,
		cacheWrite:        written,
		oneHourCacheWrite: writtenForOneHour,
		output:            highestCount(usage, "output_tokens"),
	}
}

// readCohere reads Cohere's chat and embed. Only chat has the member tokens, which includes the cached ones.
func readCohere(c *responseCounts, doc gjson.Result) {
	usage := firstOf(doc, "usage", "delta.usage", "meta", "response.meta")
	units := usage.Get("tokens")
	images := 0
	if units.Type == gjson.Null {
		units = usage.Get("billed_units")
		images = highestCount(usage, "billed_units.image_tokens")
	}

	c.tokenCounts = tokenCounts{
		input:  highestCount(units, "input_tokens") + images,
		cached: highestCount(usage, "cached_tokens"),
		output: highestCount(units, "output_tokens"),
	}
	c.hasFinalUsage = c.input > 0
}

// readGemini reads Gemini's Interactions and generateContent. Thoughts are output, and the results of tools are input.
func readGemini(c *responseCounts, doc gjson.Result) {
	usage := firstOf(doc, "usage", "interaction.usage", "usageMetadata")
	c.output = highestCount(usage, "total_output_tokens", "candidatesTokenCount") +
		highestCount(usage, "total_thought_tokens", "thoughtsTokenCount")
	c.input = max(
		highestCount(usage, "total_input_tokens", "promptTokenCount"),
		highestCount(usage, "total_tokens", "totalTokenCount")-c.output,
	)
	c.cached = highestCount(usage, "total_cached_tokens", "cachedContentTokenCount")

	// The chunks before the last one may count only the prompt.
	omitsOutput := c.output == 0 && c.streamedBytes > 0
	c.hasFinalUsage = c.input > 0 && !omitsOutput
}

// readOllama reads Ollama's own chat, generate and embed.
func readOllama(c *responseCounts, doc gjson.Result) {
	c.input = highestCount(doc, "prompt_eval_count")
	c.output = highestCount(doc, "eval_count")
	c.hasFinalUsage = true
}

// readTotal reads embeddings and rerankings that have only a total, such as Voyage's.
func readTotal(c *responseCounts, doc gjson.Result) {
	total := doc.Get("usage.total_tokens")
	c.input = clampCount(total.Num)
	c.hasFinalUsage = total.Type == gjson.Number
}
