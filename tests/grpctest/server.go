// Package grpctest runs a real gRPC server for tests.
package grpctest

import (
	"net"
	"path"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Server has the standard health service. Any other service has these methods, whose messages are StringValues:
//
//   - Echo returns the message, with the trailer x-cost.
//   - Fail ends at once with NOT_FOUND.
//   - Refuse ends at once with FAILED_PRECONDITION, and the metadata x-reason, x-internal and set-cookie.
//   - Hang sends nothing until the test ends.
//   - Stall returns the message, and then hangs.
//   - FailLate returns the message, and ends with ABORTED.
//   - Hold returns the message, and stays open until the client leaves.
type Server struct {
	URL    string
	Health *health.Server
	Left   chan struct{} // gets a value when the client of Hold has left
	Stop   func()        // closes the connections, as a crash does

	stopped <-chan struct{}
}

// Start runs a server without TLS until the test ends.
func Start(t *testing.T) *Server {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := &Server{URL: "h2c://" + listener.Addr().String(), Health: health.NewServer(), Left: make(chan struct{}, 16)}
	s.stopped = t.Context().Done()
	server := grpc.NewServer(grpc.UnknownServiceHandler(s.serve))
	grpc_health_v1.RegisterHealthServer(server, s.Health)
	go func() { _ = server.Serve(listener) }()
	s.Stop = server.Stop
	t.Cleanup(server.Stop)
	return s
}

func (s *Server) serve(_ any, stream grpc.ServerStream) error {
	message := new(wrapperspb.StringValue)
	if err := stream.RecvMsg(message); err != nil {
		return err
	}

	fullName, _ := grpc.MethodFromServerStream(stream)
	method := path.Base(fullName)
	switch method {
	case "Fail":
		return status.Error(codes.NotFound, "no such order")
	case "Refuse":
		stream.SetTrailer(metadata.Pairs("x-reason", "sold-out", "x-internal", "shard 3", "set-cookie", "session=1"))
		return status.Error(codes.FailedPrecondition, "refused")
	case "Hang":
		<-s.stopped
		return nil
	}

	if err := stream.SendMsg(message); err != nil {
		return err
	}

	switch method {
	case "FailLate":
		return status.Error(codes.Aborted, "too late")
	case "Stall":
		<-s.stopped
	case "Hold":
		<-stream.Context().Done()
		s.Left <- struct{}{}
	}
	stream.SetTrailer(metadata.Pairs("x-cost", "7"))
	return nil
}
