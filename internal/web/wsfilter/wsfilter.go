// Package wsfilter passes the messages of a proxied WebSocket (RFC 6455) through a [Handler]. It wraps the client's
// connection, so it works with any relay that copies bytes, and starts no goroutines. The handshake and the control
// frames are left to the two ends.
//
// decoder.go parses one direction, conn.go forwards both, and close.go ends a connection. budget.go shares
// memory among connections, and reserve.go takes some for a message.
package wsfilter

import (
	"time"

	"github.com/gobwas/ws"
)

// Sender is the end that a message comes from.
type Sender int

// The senders.
const (
	Client Sender = iota
	Upstream
)

// String returns "client" or "upstream".
func (s Sender) String() string {
	if s == Client {
		return "client"
	}
	return "upstream"
}

// Message is a whole text or binary message.
type Message struct {
	Data   []byte
	IsText bool
}

// Close is the content of a close frame for the client.
type Close struct {
	Code   ws.StatusCode
	Reason string
}

// Close codes from the IANA registry that package ws lacks.
const (
	StatusServiceRestart ws.StatusCode = 1012
	StatusTryAgainLater  ws.StatusCode = 1013
)

// Result says what has become of a message.
type Result string

// The results.
const (
	Forwarded Result = "forwarded"
	Dropped   Result = "dropped"
	Rejected  Result = "rejected" // it has closed the connection
)

// Handler decides about the messages of one connection. Calls for different senders may overlap.
type Handler interface {
	// Begin is called at the first frame header of a message. A Close rejects the message.
	Begin(Sender) (Rules, *Close)
	// Handle is called with a complete message whose rules have Inspect. It may keep the data.
	Handle(Sender, Message) Verdict
	// Count is called with the result of each message.
	Count(Sender, Result)
	// Overloaded is called with the cause before the filter closes the connection with 1013.
	Overloaded(cause error)
	// Abort must make the relay end. It is called if the relay continues although the filter has closed the connection.
	Abort()
}

// Rules apply to one message.
type Rules struct {
	// MaxSize is the limit in bytes. 0 means none, which Inspect does not allow.
	MaxSize int64
	// Inspect joins the frames for [Handler.Handle]. Otherwise they are streamed, and the next fields are unused.
	Inspect bool
	// Timeout is how long the message may take to arrive, and how long it waits for Budget.
	Timeout time.Duration
	// Budget is charged for a large message until it has been forwarded.
	Budget *Budget
	// Lane is the same for all filters that the sender's messages pass.
	Lane *Lane
}

// Verdict is the decision about a message.
type Verdict struct {
	// Message is forwarded, unless Drop or Close is set.
	Message Message
	Drop    bool
	// Replies go to the client first.
	Replies []Message
	Close   *Close
	// AfterUse is set if the handler still holds a copy of the message. It must arrange for release to be called when
	// that ends. Until then, the copy of a large message is charged to the budget.
	AfterUse func(release func())
}
