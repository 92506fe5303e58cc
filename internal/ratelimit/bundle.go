package ratelimit

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// bundler packs several messages for another node into one, a bundle. Otherwise, each process that has ever counted
// would cost a round trip.
type bundler struct {
	targetSize int    // the size at which a bundle is sent
	pending    []byte // the bundle that is being filled
	send       func(message []byte) error
}

func (l *Limiter) newBundler(send func(message []byte) error) *bundler {
	return &bundler{
		targetSize: maxMessage,
		pending:    newMessage(kindBundle, l.processID),
		send:       send,
	}
}

// add appends a message to the pending bundle, and sends that if it is full.
func (b *bundler) add(message []byte) error {
	b.pending = append(binary.AppendUvarint(b.pending, uint64(len(message))), message...)
	if len(b.pending) < b.targetSize {
		return nil
	}
	return b.flushUnlessFailed(nil)
}

// flushUnlessFailed sends the pending bundle if it has any messages. err is the result of the caller's last add: if it
// is not nil, it is returned and nothing is sent. After a flush, the bundler can be used again.
func (b *bundler) flushUnlessFailed(err error) error {
	if err != nil || len(b.pending) == headerSize {
		return err
	}
	full := b.pending
	b.pending = slices.Clone(full[:headerSize])
	return b.send(full)
}

// unbundle calls handle with each message of a bundle.
func unbundle(data []byte, handle func(message []byte) error) error {
	for m := (reader{rest: data[headerSize:]}); len(m.rest) > 0; {
		message := m.bytes(int(m.numberAtMost(uint64(len(data))))) // each message is preceded by its length
		if len(message) < headerSize || kind(message[0]) == kindBundle {
			return errMessage
		}
		if err := handle(message); err != nil {
			return err
		}
	}
	return nil
}

// coalesce adds messages to a list. It joins those that have the same header, and keeps the order of their entries.
func coalesce(list, messages [][]byte) [][]byte {
	for _, message := range messages {
		i := slices.IndexFunc(list, func(m []byte) bool {
			return len(m) < maxMessage && bytes.HasPrefix(m, message[:headerSize])
		})
		if i < 0 {
			list = append(list, slices.Clip(message)) // other senders share its array
		} else {
			list[i] = append(list[i], message[headerSize:]...)
		}
	}
	return list
}
