package wsfilter

import (
	"bytes"
	"errors"
	"io"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// decoder parses the frames of one sender, from input that may end anywhere.
type decoder struct {
	conn   *Conn
	sender Sender
	state  ws.State

	// The current frame.
	rawHeader    [ws.MaxHeaderSize]byte
	rawHeaderLen int // of a header that is still incomplete
	header       ws.Header
	remaining    int64  // the bytes of its payload that have yet to arrive
	control      []byte // the payload of a control frame
	isStreamed   bool

	// The current message.
	rules   Rules
	message Message
	size    int64 // according to the headers so far
	timeout *time.Timer

	free       int64        // how much of the message needs no reservation
	reserved   *reservation // nil for a small message
	isBorrowed bool         // reserved belongs to another filter; see Lane

	sawClose     bool
	isDiscarding bool // a message has found no memory, and the connection is ending

	// These save two allocations for each frame.
	headerReader bytes.Reader
	scratch      [ws.MaxHeaderSize]byte
}

// output is what a decoder passes on.
type output struct {
	data      []byte
	closeCode ws.StatusCode // set if data is a close frame

	// A streamed frame or message may continue after data.
	midFrame, midMessage bool
}

// next consumes input up to the end of one frame, and returns the rest. The output may refer to input.
func (d *decoder) next(input []byte) (_ output, rest []byte) {
	var rawHeader []byte
	if d.remaining == 0 {
		rawHeader, input = d.readHeader(input)
		if rawHeader == nil {
			return output{}, nil
		}
		d.beginFrame()
	}

	n := min(d.remaining, int64(len(input)))
	payload := input[:n]
	d.remaining -= n

	var out output
	switch {
	case d.isStreamed:
		out = d.stream(rawHeader, payload)
	case d.conn.isClosing(), d.isDiscarding: // the frame is skipped
	case d.header.OpCode.IsControl():
		out = d.collectControl(payload)
	default:
		out = d.collectMessage(payload)
	}

	if d.header.OpCode == ws.OpClose && d.remaining == 0 {
		d.sawClose = true
	}
	out.midMessage = !d.rules.Inspect && (out.midFrame || d.state.Fragmented())
	return out, input[n:]
}

// readHeader sets d.header, and returns its bytes and the rest of input. Both are nil if there is no whole header yet.
func (d *decoder) readHeader(input []byte) (raw, rest []byte) {
	earlier := d.rawHeaderLen
	available := earlier + copy(d.rawHeader[earlier:], input)
	d.headerReader.Reset(d.rawHeader[:available])
	d.rawHeaderLen = 0

	header, err := ws.ReadHeaderBuffer(&d.headerReader, d.scratch[:])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		d.rawHeaderLen = available
		return nil, nil
	}
	if err != nil {
		d.reject(ws.StatusProtocolError, "invalid frame length")
		return nil, nil
	}

	d.header = header
	size := available - d.headerReader.Len()
	return d.rawHeader[:size], input[size-earlier:]
}

// beginFrame checks a frame's header, before any of its payload is buffered or forwarded.
func (d *decoder) beginFrame() {
	d.remaining = d.header.Length
	d.isStreamed = false
	if d.conn.isClosing() {
		return
	}

	if err := ws.CheckHeader(d.header, d.state); err != nil {
		d.reject(ws.StatusProtocolError, err.Error())
		return
	}
	if d.header.OpCode.IsControl() {
		return
	}

	if d.header.OpCode != ws.OpContinuation {
		rules, refusal := d.conn.handler.Begin(d.sender)
		if refusal != nil {
			d.reject(refusal.Code, refusal.Reason)
			return
		}
		d.rules = rules
		d.message = Message{IsText: d.header.OpCode == ws.OpText}
		d.size = 0
	}

	if d.rules.MaxSize > 0 && d.header.Length > d.rules.MaxSize-d.size {
		d.reject(ws.StatusMessageTooBig, "message from the "+d.sender.String()+" is too large")
		return
	}
	d.size += d.header.Length
	d.isStreamed = !d.rules.Inspect

	if d.header.Fin {
		d.state = d.state.Clear(ws.StateFragmented)
	} else {
		d.state = d.state.Set(ws.StateFragmented)
	}
}

// stream passes a part of a frame on as it is. rawHeader is nil unless it is the first part.
func (d *decoder) stream(rawHeader, payload []byte) output {
	if d.remaining == 0 && d.header.Fin {
		d.conn.handler.Count(d.sender, Forwarded)
	}
	if rawHeader != nil {
		payload = append(rawHeader, payload...)
	}
	return output{data: payload, midFrame: d.remaining > 0}
}

// collectControl buffers a part of a control frame, and returns the frame once it is complete.
func (d *decoder) collectControl(payload []byte) output {
	d.control = d.appendUnmasked(d.control, payload)
	if d.remaining > 0 {
		return output{}
	}

	out := output{data: encodeFrame(d.sender, d.header.OpCode, d.control)}
	if d.header.OpCode == ws.OpClose {
		out.closeCode, _ = ws.ParseCloseFrameData(d.control)
		if out.closeCode.Empty() {
			out.closeCode = ws.StatusNoStatusRcvd
		}
		d.conn.noteCloseCode(out.closeCode)
	}

	d.control = nil
	return out
}

// collectMessage buffers a part of a message. Once that is complete, it returns what the handler makes of it.
func (d *decoder) collectMessage(payload []byte) output {
	hasRoom := d.reserve(int64(len(d.message.Data) + len(payload)))
	if !hasRoom {
		return output{}
	}
	d.message.Data = d.appendUnmasked(d.message.Data, payload)

	if d.remaining > 0 || !d.header.Fin {
		d.startTimeout()
		return output{}
	}

	message := d.takeMessage()
	if message.IsText && !utf8.Valid(message.Data) {
		d.reject(ws.StatusInvalidFramePayloadData, "text is not valid UTF-8")
		return output{}
	}
	return d.apply(d.handle(message))
}

// apply carries out a verdict.
func (d *decoder) apply(verdict Verdict) output {
	d.conn.reply(verdict.Replies)

	switch {
	case verdict.Close != nil:
		d.reject(verdict.Close.Code, verdict.Close.Reason)
		return output{}
	case verdict.Drop, d.conn.isClosing(): // a deadline may have passed while the handler ran
		d.conn.handler.Count(d.sender, Dropped)
		return output{}
	}

	d.conn.handler.Count(d.sender, Forwarded)
	return output{data: encodeMessage(d.sender, verdict.Message)}
}

// appendUnmasked appends the part of the frame's payload that has just been consumed.
func (d *decoder) appendUnmasked(to, payload []byte) []byte {
	start := len(to)
	to = append(to, payload...)
	if d.header.Masked {
		offset := d.header.Length - d.remaining - int64(len(payload))
		ws.Cipher(to[start:], d.header.Mask, int(offset))
	}
	return to
}

// startTimeout limits how long the sender can hold memory with an unfinished message.
func (d *decoder) startTimeout() {
	if d.timeout != nil {
		return
	}
	d.timeout = time.AfterFunc(d.rules.Timeout, func() {
		d.reject(ws.StatusPolicyViolation, "message from the "+d.sender.String()+" was not finished in time")
	})
}

func (d *decoder) stopTimeout() {
	if d.timeout != nil {
		d.timeout.Stop()
		d.timeout = nil
	}
}

// takeMessage returns the buffered message, and forgets it.
func (d *decoder) takeMessage() Message {
	d.stopTimeout()

	message := d.message
	d.message = Message{}
	return message
}

// reject closes the connection because of the current message.
func (d *decoder) reject(code ws.StatusCode, reason string) {
	if !d.conn.isClosing() {
		d.conn.handler.Count(d.sender, Rejected)
		d.conn.BeginClose(Close{Code: code, Reason: reason})
	}
}
