package tail

import "fmt"

// WebSocket sums up a connection that has passed the policy websocket.
type WebSocket struct {
	// ClientMessages and UpstreamMessages count the messages from each end. Dropped counts those not forwarded.
	ClientMessages   int64 `json:"clientMessages"`
	UpstreamMessages int64 `json:"upstreamMessages"`
	Dropped          int64 `json:"dropped"`
	// CloseCode is that of the first close frame, or 1006 if there was none.
	CloseCode int `json:"closeCode"`
}

// String describes the connection for a terminal.
func (w WebSocket) String() string {
	return fmt.Sprintf(
		"%d client + %d upstream messages, %d dropped, close %d",
		w.ClientMessages, w.UpstreamMessages, w.Dropped, w.CloseCode,
	)
}
