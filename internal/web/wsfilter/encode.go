package wsfilter

import (
	"bytes"
	"crypto/rand"

	"github.com/gobwas/ws"
)

func encodeMessage(sender Sender, message Message) []byte {
	if message.IsText {
		return encodeFrame(sender, ws.OpText, message.Data)
	}
	return encodeFrame(sender, ws.OpBinary, message.Data)
}

func encodeClose(sender Sender, content Close) []byte {
	return encodeFrame(sender, ws.OpClose, ws.NewCloseFrameBody(content.Code, content.Reason))
}

// encodeFrame returns a final frame as sender would write it: that of a client is masked.
func encodeFrame(sender Sender, op ws.OpCode, payload []byte) []byte {
	header := ws.Header{Fin: true, OpCode: op, Length: int64(len(payload)), Masked: sender == Client}
	if header.Masked {
		_, _ = rand.Read(header.Mask[:]) // it never fails
	}

	frame := bytes.NewBuffer(make([]byte, 0, ws.MaxHeaderSize+len(payload)))
	_ = ws.WriteHeaderBuffer(frame, header, frame.AvailableBuffer()) // a Buffer never fails
	headerSize := frame.Len()
	frame.Write(payload)

	if header.Masked {
		ws.Cipher(frame.Bytes()[headerSize:], header.Mask, 0)
	}
	return frame.Bytes()
}
