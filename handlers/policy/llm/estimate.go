package llm

import "bytes"

const (
	// bytesPerToken is the average for English text.
	bytesPerToken = 4
	// maxEncoded is the most bytes of a run of base64 that count as text. Such runs are images or files, which take far
	// fewer tokens than their size suggests.
	maxEncoded = 8 << 10
	// mediaRatio is how many bytes of base64 in a stream count as one of text. A second of audio is then 20 tokens.
	mediaRatio = 800
)

// tokens estimates the tokens of some bytes of text.
func tokens(size int) int { return (size + bytesPerToken - 1) / bytesPerToken }

type estimator struct{ size, run int }

// add takes in a part, and returns the estimate so far.
func (e *estimator) add(p []byte) int {
	for _, c := range p {
		if e.run++; c <= '*' || c == ',' || c == '.' || c >= '{' { // not base64
			e.run = 0
		}
		if e.run <= maxEncoded {
			e.size++
		}
	}
	return tokens(e.size)
}

// eventSize returns the size of the output in a server-sent event.
func eventSize(event []byte) int {
	delta := valueOf(event, `delta"`)
	switch {
	case delta == nil: // Completions
		return outputSize(valueOf(event, `choices"`))
	case len(delta) > 100 && delta[0] == '"' && bytes.Contains(event, []byte(`audio.delta"`)): // Responses
		return len(delta) / mediaRatio
	}
	return outputSize(delta)
}

// outputSize returns the size of what the model has generated in the JSON value at the start of p. It is much faster than
// parsing.
func outputSize(p []byte) (size int) {
	var name []byte // of the current member
	skipped := 0    // the depth of a member that has no output, or 0
	for depth, i := 0, 0; i < len(p); i++ {
		switch p[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			start := i + 1
			for i++; i < len(p) && p[i] != '"'; i++ {
				if p[i] == '\\' {
					i++
				}
			}
			switch {
			case i >= len(p), skipped > 0 && depth > skipped:
			case !bytes.HasPrefix(skipSpace(p[i+1:]), []byte(":")):
				size += stringSize(name, p[start:i])
			default:
				switch name, skipped = p[start:i], 0; string(name) {
				case "annotations", "executed_tools": // search results
					skipped = depth
				case "reasoning_details":
					if size > 0 { // a copy of reasoning
						skipped = depth
					}
				}
			}
		}
		if depth <= 0 {
			break
		}
	}
	return size
}

// stringSize returns what the string value of a member counts as.
func stringSize(name, value []byte) int {
	switch string(name) {
	case "", "content", "text", "response", "refusal", "transcript", "thinking", "reasoning", "reasoning_content", "reasoning_text",
		"name", "arguments", "partial_json", "input", "tool_plan":
		if len(value) > maxEncoded {
			return new(estimator).add(value) * bytesPerToken
		}
		if bytes.IndexByte(value, '\\') >= 0 { // an escape has six bytes for two or three of UTF-8
			return max(len(value)-3*bytes.Count(value, []byte(`\u`))-bytes.Count(value, []byte(`\u0`)), len(value)/3)
		}
		return len(value)
	}
	return len(value) / mediaRatio
}
