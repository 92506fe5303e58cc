package llm

import (
	"bytes"

	"github.com/tidwall/gjson"
)

const (
	// bytesPerToken is the average for English text.
	bytesPerToken = 4

	// maxCountedBase64Run is the most bytes of a run of base64 that count as text. Such runs are images or files, which
	// take far fewer tokens than their size suggests.
	maxCountedBase64Run = 8 << 10

	// mediaBytesPerTextByte is how many bytes of base64 in a stream count as one of text. A second of audio is then 20
	// tokens.
	mediaBytesPerTextByte = 800

	// encryptedRatio is the same for encrypted reasoning and compaction, after an envelope of about envelopeSize bytes.
	encryptedRatio, envelopeSize = 3, 800

	// Providers charge for the markup around a message and around a tool call, which they do not send.
	messageMarkup, callMarkup = 4 * bytesPerToken, 16 * bytesPerToken
)

// estimateTokens estimates the tokens of some bytes of text.
func estimateTokens(size int) int { return (size + bytesPerToken - 1) / bytesPerToken }

// estimator estimates the tokens of JSON that arrives in parts.
type estimator struct {
	size      int    // the bytes that count as text
	base64Run int    // the length of the current run of characters that may be base64
	lastFour  uint32 // the last four bytes, the newest in the lowest bits
}

// add counts the next part, and returns the estimated tokens of all parts so far.
func (e *estimator) add(p []byte) int {
	for _, c := range p {
		// An escape such as \u4e2d has six bytes, but counts as three, about as in UTF-8. Escapes that begin with \u00
		// are not treated so, because base64 may have them, as in \u002B.
		e.lastFour = e.lastFour<<8 | uint32(c)
		const unicodeEscapeStart, twoZeros = '\\'<<8 | 'u', '0'<<8 | '0'
		olderTwo, newerTwo := uint16(e.lastFour>>16), uint16(e.lastFour)
		if olderTwo == unicodeEscapeStart && newerTwo != twoZeros {
			e.base64Run = 0
			e.size -= 3
		}

		e.base64Run++
		if c <= '*' || c == ',' || c == '.' || c >= '{' { // not base64
			e.base64Run = 0
		}
		if e.base64Run <= maxCountedBase64Run {
			e.size++
		}
	}
	return estimateTokens(e.size)
}

// estimateInput estimates the tokens of a request body. It leaves out the options, which would outweigh a short prompt.
func estimateInput(body []byte, root gjson.Result) int {
	var e estimator
	root.ForEach(func(key, value gjson.Result) bool {
		mayHoldText := value.Type == gjson.String || value.Type == gjson.JSON
		isOption := key.Str == "model" || key.Str == "stream_options" || key.Str == "include"
		if mayHoldText && !isOption {
			e.add(body[value.Index:][:len(value.Raw)])
		}
		return true
	})
	return max(estimateTokens(e.size), 1)
}

// deltaOutputSize returns the size of the output in a server-sent event, in bytes of text. The comments in it name the
// API whose events have each form.
func deltaOutputSize(event []byte) int {
	delta := afterMemberName(event, `delta"`)
	switch {
	case delta == nil: // Completions, or Gemini's generateContent
		return outputSize(afterMemberName(event, `choices"`)) + outputSize(afterMemberName(event, `candidates"`))
	case len(delta) > 100 && delta[0] == '"' && bytes.Contains(event, []byte(`audio.delta"`)): // audio in Responses
		return len(delta) / mediaBytesPerTextByte
	}
	return outputSize(delta)
}

// blockOutputSize returns the size of the output in an event without a delta, such as the start of a tool call or
// encrypted reasoning. Comments name the API whose events have each type.
func blockOutputSize(event gjson.Result) int {
	switch event.Get("type").Str {
	case "content_block_start": // Messages
		if event.Get("content_block.name").Exists() {
			return 2 * callMarkup
		}
		return len(event.Get("content_block.data").Raw) / encryptedRatio
	case "response.output_item.done": // Responses
		if firstOf(event, "item.name", "item.arguments", "item.action", "item.queries").Exists() {
			return callMarkup
		}
		if !event.Get("item.summary.0").Exists() { // a summary has already been counted in place of the reasoning
			return max(len(event.Get("item.encrypted_content").Raw)-envelopeSize, 0) / encryptedRatio
		}
	}
	return 0
}

// outputSize returns the size, in bytes of text, of what the model has generated in the JSON value at the start of p.
// It only scans for strings, which is much faster than parsing.
func outputSize(p []byte) (size int) {
	var name []byte // the name of the current member
	skipDepth := 0  // the depth of a member that is being skipped because it has no output, or 0
	for depth, i := 0, 0; i < len(p); i++ {
		switch p[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			// The string is a member's name if a colon follows, and otherwise a value.
			start := i + 1
			i = indexOfClosingQuote(p, start)

			switch {
			case i >= len(p), skipDepth > 0 && depth > skipDepth:
				// The string is unterminated, or within a skipped member.
			case !bytes.HasPrefix(skipSpace(p[i+1:]), []byte(":")): // a value
				size += stringSize(name, p[start:i])
			default: // a member's name
				name = p[start:i]
				skipDepth = 0
				if hasNoNewOutput(name, size) {
					skipDepth = depth
				}
			}
		}

		if depth <= 0 { // the value has ended
			break
		}
	}
	return size
}

// hasNoNewOutput reports whether a member is left out of the output, of which size bytes have been counted so far.
func hasNoNewOutput(name []byte, size int) bool {
	switch string(name) {
	case "annotations", "executed_tools": // search results
		return true
	case "reasoning_details": // it repeats any reasoning that has already been counted
		return size > 0
	}
	return false
}

// indexOfClosingQuote returns the index of the quote that ends the JSON string whose content begins at p[start]. The
// result is at least len(p) if the string is unterminated.
func indexOfClosingQuote(p []byte, start int) int {
	i := start
	for ; i < len(p) && p[i] != '"'; i++ {
		if p[i] == '\\' {
			i++ // skip the escaped byte
		}
	}
	return i
}

// stringSize returns how many bytes of text the string value of a member counts as. The values of unknown members count
// as base64 media.
func stringSize(name, value []byte) int {
	switch string(name) {
	case "name": // of a tool
		if len(value) == 0 {
			return 0
		}
		return len(value) + callMarkup/2
	case "", "content", "text", "response", "refusal", "transcript", "thinking", "reasoning", "reasoning_content",
		"reasoning_text",
		"arguments", "partial_json", "input", "tool_plan":
		if len(value) > maxCountedBase64Run {
			return new(estimator).add(value) * bytesPerToken
		}
		return textSize(value)
	}
	return len(value) / mediaBytesPerTextByte
}

// textSize returns the size of an English text that has about as many tokens as p, the content of a JSON string. An
// escape \uXXXX counts as the size of its character in UTF-8, roughly.
func textSize(p []byte) (size int) {
	for i := 0; i < len(p); i++ {
		switch c := p[i]; {
		case c == '\\' && bytes.HasPrefix(p[i:], []byte(`\u0`)): // a character below U+1000
			size += 2
			i += 5
		case c == '\\' && bytes.HasPrefix(p[i:], []byte(`\u`)):
			size += 3
			i += 5
		case c == '\\':
			size += 2
			i++
		case '!' <= c && c <= '@': // digits and punctuation make short tokens
			size += 3
		default:
			size++
		}
	}
	return size
}
