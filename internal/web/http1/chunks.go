package http1

import (
	"io"
	"strconv"
)

// The chunked transfer coding is that of RFC 9112, 7.1.
const (
	maxChunk        = 0xffff
	longestSizeLine = "ffff\r\n"
	lastChunk       = "0\r\n\r\n"

	// chunkFraming is the room that a read must leave in the buffer, to frame its own chunk and to add the last.
	chunkFraming = len(longestSizeLine + "\r\n" + lastChunk)
)

// copyChunks is copyBody for a body of unknown length. Each read becomes a chunk. After a failed read there is no last
// chunk, so that the upstream cannot take a part of the body for the whole.
func (g *gatherer) copyChunks(body io.Reader) error {
	if !g.commitRead(0) { // the header may already be due, or may fill the buffer
		return nil
	}

	for {
		// The data is read into the buffer, behind the room for its size.
		free := g.buf[g.used:]
		data := free[len(longestSizeLine):]
		n, err := body.Read(data[:min(len(free)-chunkFraming, maxChunk)])

		framed := appendChunk(free[:0], data[:n])
		if err == io.EOF { //nolint:errorlint // readers return it unwrapped
			framed = append(framed, lastChunk...)
			g.commitRead(len(framed))
			return nil
		}

		if written := g.commitRead(len(framed)); err != nil || !written {
			return err
		}
	}
}

// appendChunk appends data as a chunk. It appends nothing for empty data, because that would be the last chunk. The
// data may lie in the spare capacity of b, behind the room for longestSizeLine.
func appendChunk(b, data []byte) []byte {
	if len(data) == 0 {
		return b
	}

	b = strconv.AppendInt(b, int64(len(data)), 16)
	b = append(b, "\r\n"...)
	b = append(b, data...)
	return append(b, "\r\n"...)
}
