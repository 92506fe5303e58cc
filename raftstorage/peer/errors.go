package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
)

// Error reports that a peer was unreachable or rejected this node. No request was sent.
type Error struct {
	// Address is the address that was dialed.
	Address string
	// Err is the cause.
	Err error
}

// Error returns the peer's address and the cause.
func (e *Error) Error() string { return fmt.Sprintf("peer %s: %v", e.Address, e.Err) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// NotSent reports whether err guarantees that a request never reached the peer. err comes from [Port.Client] or from
// dialing a raft connection. If NotSent returns false, the request may have been executed.
func NotSent(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// Reasons for rejecting a connection. Logs are rate-limited per reason.
const (
	reasonCertificate   = "certificate"
	reasonClock         = "clock"
	reasonCluster       = "cluster"
	reasonFiles         = "files"
	reasonLimit         = "limit"
	reasonOther         = "other"
	reasonPlain         = "plaintext"
	reasonProtocol      = "protocol"
	reasonSecret        = "secret"
	reasonSilent        = "silent"
	reasonRefusedByPeer = "refused by the peer"
)

// refusal is the error for a rejected connection. Its message does not name the peer, so callers add the peer's
// address.
type refusal struct {
	reason string
	text   string
	err    error
}

// untrustedError returns the error for a peer whose certificate stopped being trusted during the handshake.
func untrustedError() error {
	return &refusal{reason: reasonSecret, text: "its certificate is no longer accepted"}
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.err }

// explainInboundError converts the error of an inbound handshake to a reason and an explanation for the log.
func explainInboundError(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return &refusal{
			reason: reasonPlain,
			text:   "it does not speak TLS; this port is for nodes of the cluster only",
			err:    err,
		}
	}
	if isTimeout(err) {
		return &refusal{reason: reasonSilent, text: "it did not finish the handshake in time", err: err}
	}
	if isConnClosed(err) {
		return &refusal{reason: reasonSilent, text: "it closed the connection during the handshake", err: err}
	}

	// crypto/tls has no error values for these cases, so they are recognized by their text.
	text := err.Error()
	switch {
	case strings.Contains(text, "application protocol"):
		return &refusal{
			reason: reasonProtocol,
			text:   "it speaks none of the protocols " + RaftProtocol + " and " + RPCProtocol,
			err:    err,
		}
	case strings.Contains(text, "remote error"):
		return &refusal{
			reason: reasonRefusedByPeer,
			text:   "it does not accept the certificate of this node: its secret, cluster name or clock differs; see its log",
			err:    err,
		}
	case strings.Contains(text, "certificate"):
		return &refusal{reason: reasonCertificate, text: "it has no certificate", err: err}
	}
	return &refusal{reason: reasonOther, text: text, err: err}
}

// explainOutboundError adds the likely cause to the error of an outbound handshake. It returns unrecognized errors
// unchanged.
func explainOutboundError(err error) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return &refusal{
			reason: reasonPlain,
			text:   "it does not speak TLS; is this the cluster port (option listen of the cluster block)?",
			err:    err,
		}
	}
	if isConnClosed(err) {
		return &refusal{
			reason: reasonSilent,
			text:   "it closed the connection during the handshake; it may have too many connections, or this is not a cluster port",
			err:    err,
		}
	}

	// crypto/tls has no error values for these cases, so they are recognized by their text.
	text := err.Error()
	switch {
	case strings.Contains(text, "no application protocol"):
		return &refusal{
			reason: reasonProtocol,
			text:   "it speaks TLS, but is not a cluster port (option listen of the cluster block)",
			err:    err,
		}
	case strings.Contains(text, "remote error"):
		return &refusal{
			reason: reasonRefusedByPeer,
			text:   "it does not accept the certificate of this node: its secret (option secret of the cluster block), cluster name or clock differs; see its log",
			err:    err,
		}
	}
	return err
}

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return (ok && timeout.Timeout()) || errors.Is(err, context.DeadlineExceeded)
}

func isConnClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// Refusal explains an authentication failure between this node and a peer: their secrets, cluster names, certificates
// or clocks do not match. The text names the option to check. For any other error, Refusal returns "".
func Refusal(err error) string {
	r, ok := errors.AsType[*refusal](err)
	if !ok {
		return ""
	}
	switch r.reason {
	case reasonSecret, reasonCluster, reasonClock, reasonCertificate, reasonRefusedByPeer:
		return r.text
	}
	return ""
}
