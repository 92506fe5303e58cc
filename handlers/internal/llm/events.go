package llm

import (
	"bytes"
	"io"
	"math"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const (
	// maxEvent is the size of the largest event that is parsed. It is large because the last event of OpenAI's
	// Responses API repeats the whole output.
	maxEvent = 16 << 20

	// maxRetainedBuffer is the capacity of the largest buffer that a stream keeps between events.
	maxRetainedBuffer = 16 << 10
)

// eventReader reads the token counts of a stream.
type eventReader struct {
	counts          *responseCounts
	client          io.Writer // if not nil, gets all events except the chunk that has only usage
	isLineDelimited bool      // whether each line is an event, as with Ollama; otherwise they are server-sent events
	partial         []byte    // an incomplete event

	claims  *memory.Claim // each large event takes a sibling of this claim; if it is nil, none does
	claim   *memory.Claim // that of the latest large event, or nil
	claimed int           // the size of claim
}

// Write implements [io.Writer]. It splits the stream into events, counts the tokens of each, and passes them to the
// client, if there is one. An incomplete event at the end of p is held back until the rest of it arrives.
func (e *eventReader) Write(p []byte) (int, error) {
	e.claimPartial()

	data := p
	scanned := len(e.partial) // how much of data has been searched for line ends
	if scanned > 0 {
		e.partial = append(e.partial, p...)
		data = e.partial
	}

	var err error // the first failure to write to the client
	start := 0    // where the current event begins in data
	sent := 0     // how much of data has been sent to the client or dropped
	for {
		i := bytes.IndexByte(data[scanned:], '\n')
		if i < 0 {
			break
		}
		scanned += i + 1
		if !e.isLineDelimited && !endsEvent(data[start:scanned-1]) {
			continue
		}

		if onlyUsage := e.countEvent(data[start:scanned]); onlyUsage {
			// Drop this event: send what precedes it, and continue after it.
			err = e.forwardToClient(data[sent:start], err)
			sent = scanned
		}
		start = scanned
	}

	// An event that is too large is passed on without being parsed.
	if len(data)-start > maxEvent {
		start = len(data)
	}
	err = e.forwardToClient(data[sent:start], err)

	// If no event has ended and e.partial is data, it already holds the incomplete event.
	if start > 0 || len(e.partial) == 0 {
		e.holdBack(data[start:])
	}
	return len(p), err
}

// claimPartial claims the node's memory for the incomplete event, if that is large. It also releases the claim of an
// event that the previous write has completed, because only now has that event been passed on.
func (e *eventReader) claimPartial() {
	size := len(e.partial)
	if size < e.claimed {
		e.claim.Release()
		e.claim = nil
		e.claimed = 0
	}
	if size <= memory.SmallBody || e.claims == nil {
		return
	}

	if e.claim == nil {
		e.claim = e.claims.Sibling()
	}

	// The event may have the usage, so the stream pauses instead of failing. Grow then fails only once the stream has
	// no reader. The rest is read without a claim, for at most lingerTime.
	const forever = math.MaxInt64
	_ = e.claim.Grow(e.claim.Lifetime, size-e.claimed, forever)
	e.claimed = size
}

// holdBack saves an incomplete event for the next write. incomplete may be a part of e.partial.
func (e *eventReader) holdBack(incomplete []byte) {
	if cap(e.partial) > maxRetainedBuffer { // release a buffer that a large event has grown
		e.partial = bytes.Clone(incomplete)
		return
	}
	e.partial = append(e.partial[:0], incomplete...)
}

// Close implements [io.Closer]. It handles an incomplete event like a complete one, because some servers do not
// terminate their last event.
func (e *eventReader) Close() error {
	if onlyUsage := e.countEvent(e.partial); onlyUsage {
		return nil
	}
	return e.forwardToClient(e.partial, nil)
}

// forwardToClient writes p to the client, unless err says that an earlier write has failed. It returns the first error.
func (e *eventReader) forwardToClient(p []byte, err error) error {
	if e.client != nil && len(p) > 0 && err == nil {
		_, err = e.client.Write(p)
	}
	return err
}

// endsEvent reports whether the last line of an event, without its line feed, is empty.
func endsEvent(event []byte) bool {
	n := len(event)
	if n > 0 && event[n-1] == '\r' {
		n--
	}
	return n == 0 || event[n-1] == '\n'
}

// countEvent adds the output and the token counts in an event to e.counts. It reports whether the event is a chunk with
// nothing but usage, which is the provider's report of the tokens used.
func (e *eventReader) countEvent(event []byte) (onlyUsage bool) {
	if len(event) == 0 {
		return false
	}

	counts := e.counts
	sizeOf := deltaOutputSize
	if e.isLineDelimited {
		sizeOf = outputSize
	}
	size := sizeOf(event) // bytes of generated text
	if size > 0 {
		counts.addOutput(size)
		counts.hasFinalUsage = false
		counts.failedBeforeOutput = false
	}

	// The text is probably complete if an event brings no more of it, or has a finish_reason that is a string rather
	// than null. The usage should then come next.
	outputStopped := size == 0 && counts.outputEstimate > 0
	counts.awaitsUsage = !counts.hasFinalUsage &&
		(outputStopped || bytes.HasPrefix(afterMemberName(event, `finish_reason"`), []byte(`"`)))

	// Nearly all events have only output, and need not be parsed.
	if size > 0 && !e.mayHaveCounts(event) {
		return false
	}

	root := gjson.ParseBytes(e.jsonOf(event))
	counts.addOutput(blockOutputSize(root)) // output that is not a delta, such as the start of a tool call
	counts.updateFrom(root)
	counts.awaitsUsage = counts.awaitsUsage && !counts.hasFinalUsage // this event may have brought the usage
	return hasOnlyUsage(root)
}

// jsonOf returns the JSON of a non-empty event. That of a server-sent event is in its "data:" lines.
func (e *eventReader) jsonOf(event []byte) []byte {
	if e.isLineDelimited {
		return event
	}

	var data []byte
	for line := range bytes.Lines(event) {
		if value, ok := bytes.CutPrefix(line, []byte("data:")); ok {
			data = append(data, value...)
		}
	}
	if data == nil && event[0] == '{' { // the provider has sent a JSON error instead of events
		return event
	}
	return data
}

// hasOnlyUsage reports whether a chunk has usage, an empty list of choices, and no error.
func hasOnlyUsage(chunk gjson.Result) bool {
	if !chunk.Get("usage").IsObject() {
		return false
	}
	choices := chunk.Get("choices")
	hasEmptyChoices := choices.Exists() && len(choices.Array()) == 0
	return hasEmptyChoices && chunk.Get("error").Type == gjson.Null
}

// mayHaveCounts reports whether an event mentions a field in which providers report tokens.
func (e *eventReader) mayHaveCounts(event []byte) bool {
	return hasMember(event, `usage"`) || hasMember(event, `usageMetadata"`) ||
		(e.isLineDelimited && (hasMember(event, `eval_count"`) || hasMember(event, `meta"`)))
}

// hasMember reports whether an event has a member whose name ends with suffix, and which is not null. suffix includes
// the closing quote of the name.
func hasMember(event []byte, suffix string) bool {
	for {
		event = afterMemberName(event, suffix)
		if !bytes.HasPrefix(event, []byte("null")) {
			return event != nil
		}
	}
}

// afterMemberName returns what follows the first member name that ends with suffix, or nil. It is much faster than
// parsing.
func afterMemberName(event []byte, suffix string) []byte {
	for {
		i := bytes.Index(event, []byte(suffix))
		if i < 0 {
			return nil
		}
		event = skipSpace(event[i+len(suffix):])
		if len(event) > 0 && event[0] == ':' {
			return skipSpace(event[1:])
		}
	}
}

func skipSpace(p []byte) []byte {
	for len(p) > 0 && p[0] <= ' ' {
		p = p[1:]
	}
	return p
}
