package websocket

import "testing"

func TestEmptyMessagesFillQueue(t *testing.T) {
	c := &conn{limit: 1, queue: make([]message, maxQueued-1, maxQueued)}
	if err := c.send(message{}); err != nil {
		t.Fatal(err)
	}
	if c.send(message{}) == nil {
		t.Error("a full queue accepted a message")
	}
}
