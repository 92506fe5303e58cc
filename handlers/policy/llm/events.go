package llm

import (
	"bytes"
	"io"

	"github.com/tidwall/gjson"
)

const (
	// maxEvent is the size of the largest event that is parsed. The last one of the Responses API repeats the output.
	maxEvent = 16 << 20
	// keptBuffer is the capacity of the largest buffer that a stream keeps between events.
	keptBuffer = 16 << 10
)

// eventReader reads the token counts of server-sent events.
type eventReader struct {
	counts  *counts
	client  io.Writer // nil, or the writer of all events but the usage chunk
	partial []byte    // an incomplete event
}

// Write implements [io.Writer].
func (e *eventReader) Write(p []byte) (_ int, err error) {
	data, scanned := p, len(e.partial)
	if scanned > 0 {
		e.partial = append(e.partial, p...)
		data = e.partial
	}
	start, sent := 0, 0
	for {
		i := bytes.IndexByte(data[scanned:], '\n')
		if i < 0 {
			break
		}
		scanned += i + 1
		if !endsEvent(data[start : scanned-1]) {
			continue
		}
		if e.read(data[start:scanned]) {
			err = e.send(data[sent:start], err)
			sent = scanned
		}
		start = scanned
	}
	if len(data)-start > maxEvent {
		start = len(data)
	}
	err = e.send(data[sent:start], err)
	switch {
	case start == 0 && len(e.partial) > 0: // it has only grown
	case cap(e.partial) > keptBuffer:
		e.partial = bytes.Clone(data[start:])
	default:
		e.partial = append(e.partial[:0], data[start:]...)
	}
	return len(p), err
}

// Close implements [io.Closer]. Some servers do not terminate their last event.
func (e *eventReader) Close() error {
	if e.read(e.partial) {
		return nil
	}
	return e.send(e.partial, nil)
}

// send writes to the client, unless an earlier write has failed.
func (e *eventReader) send(p []byte, err error) error {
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

// read counts an event, and reports whether it is a chunk with nothing but usage.
func (e *eventReader) read(event []byte) (onlyUsage bool) {
	if len(event) == 0 {
		return false
	}
	c, text := e.counts, textSize(valueOf(event, `delta"`))
	c.estimate, c.final = c.estimate+tokens(text), c.final && text == 0
	c.ending = !c.final && (text == 0 && c.estimate > 0 || bytes.HasPrefix(valueOf(event, `finish_reason"`), []byte(`"`)))
	for rest := event; ; {
		if rest = valueOf(rest, `usage"`); rest == nil {
			return false
		}
		if !bytes.HasPrefix(rest, []byte("null")) { // which every chunk of Chat Completions has
			break
		}
	}
	var data []byte
	for line := range bytes.Lines(event) {
		if value, ok := bytes.CutPrefix(line, []byte("data:")); ok {
			data = append(data, value...)
		}
	}
	root := gjson.ParseBytes(data)
	usage := root.Get("usage")
	c.read(usage, true)
	c.read(root.Get("response.usage"), true)
	c.read(root.Get("message.usage"), false) // Anthropic's message_start
	c.ending = c.ending && !c.final
	choices := root.Get("choices")
	return usage.IsObject() && choices.Exists() && len(choices.Array()) == 0
}

// valueOf returns what follows the first member name that ends with suffix, or nil. It is much faster than parsing.
func valueOf(event []byte, suffix string) []byte {
	for {
		i := bytes.Index(event, []byte(suffix))
		if i < 0 {
			return nil
		}
		if event = skipSpace(event[i+len(suffix):]); len(event) > 0 && event[0] == ':' {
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

// textSize returns the size of the string values in the JSON value at the start of p, without the names of Anthropic's
// delta types.
func textSize(p []byte) (size int) {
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
			if i+1 < len(p) && p[i+1] != ':' && !bytes.HasSuffix(p[start:i], []byte("_delta")) {
				size += i - start
			}
		}
		if depth <= 0 {
			break
		}
	}
	return size
}
