package request

import (
	"net/http"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/stall"
)

const (
	// largeWrite tells a response that has more waiting behind it from a stream of small messages.
	largeWrite = 16 << 10

	reasonEnded = "the node is short of memory, and has ended this request or its connection"
)

// crowdMember is the part of a [Writer] for the node's memory signal.
type crowdMember struct {
	share          memory.Share
	wasNotAdmitted bool
	isLarge        bool // the response has had a large write
	isRefused      bool // the node had no room for that
}

// Admit returns an error for the client if the node has no room for the request. onRoute is how many requests its route
// has in progress. Unless it fails, the caller must call [Writer.Dismiss].
func (w *Writer) Admit(onRoute int64) error {
	share, isAdmitted := memory.Process.Admit(uploadSize(w.Request), onRoute)
	if isAdmitted {
		w.member.share = share
		return nil
	}

	w.member.wasNotAdmitted = true
	if w.Request.ProtoMajor == 2 {
		w.slowDownConnection()
	}
	return refusalFor(memory.ErrShort)
}

// slowDownConnection follows a refusal over HTTP/2, where one connection can bring new streams and their bodies faster
// than they are refused. A client that loses its connection is held back by the pace of new ones.
func (w *Writer) slowDownConnection() {
	switch {
	case memory.Process.IsOverwhelmed():
		stall.EndConnection(w.Request)
	case w.Request.ContentLength > memory.SmallBody:
		w.Header().Set("Connection", "close") // becomes GOAWAY, which lets the other streams finish
	}
}

// uploadSize returns about what a request's body holds if it stalls: once as received, and once as read. A body of
// unknown length is mostly a stream, such as that of gRPC, which holds nothing.
func uploadSize(r *http.Request) int64 {
	const socketBuffer, connectionWindow = 256 << 10, 1 << 20

	most := int64(socketBuffer)
	if r.ProtoMajor > 1 {
		most = connectionWindow
	}
	return 2 * min(max(r.ContentLength, 0), most)
}

// WasNotAdmitted reports whether [Writer.Admit] has failed.
func (w *Writer) WasNotAdmitted() bool { return w.member.wasNotAdmitted }

// Dismiss undoes [Writer.Admit].
func (w *Writer) Dismiss() {
	memory.Process.Dismiss(w.member.share)
	w.member.share = memory.Share{}
}

// mayWrite reports whether the response may go on with n more bytes.
func (w *Writer) mayWrite(n int) bool {
	m := &w.member
	if n < largeWrite || m.isLarge {
		return !m.isRefused
	}
	m.isLarge = true
	memory.Process.ExpectBacklog()

	// What a cache or a hook has made is counted where it is kept, and has no window behind it.
	if m.share == (memory.Share{}) || StateOf(w.Request).CalledService() == "" {
		return true
	}

	length, err := strconv.ParseInt(w.Header().Get("Content-Length"), 10, 64)
	if err != nil {
		length = -1
	}
	m.isRefused = !memory.Process.AdmitTransfer(&m.share, length)
	return !m.isRefused
}

// whyBrokenOff returns the reason if the node has broken the request off for lack of memory, and otherwise "".
func (w *Writer) whyBrokenOff() string {
	mayHaveBeenEnded := !w.HandlerReturned || w.Request.Context().Err() != nil
	switch {
	case w.member.isRefused:
		return memory.ErrShort.Error()
	case mayHaveBeenEnded && stall.WasEnded(w.Request):
		return reasonEnded
	}
	return ""
}
