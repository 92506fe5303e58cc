package bench

import (
	"bytes"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// startGRPCUpstream starts a gRPC server without TLS, and returns its address. Each of its methods echoes one message.
func startGRPCUpstream(b *testing.B) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}

	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		message := new(wrapperspb.StringValue)
		if err := stream.RecvMsg(message); err != nil {
			return err
		}
		return stream.SendMsg(message)
	}))
	go func() { _ = server.Serve(listener) }()
	b.Cleanup(server.Stop)

	return listener.Addr().String()
}

// grpcClient returns a client that makes unary calls on one connection with TLS.
func grpcClient(b *testing.B, s productionServer, work productionWork) productionClient {
	conn, err := grpc.NewClient("passthrough:///"+s.secure, grpc.WithTransportCredentials(credentials.NewTLS(s.trust)))
	if err != nil {
		b.Fatal(err)
	}

	padding := strings.Repeat("x", work.upload)
	call := func(n int, _ *bytes.Buffer) error {
		// The number in the message reveals a response that belongs to another call.
		want := fmt.Sprint(n, padding)[:work.upload]
		got := new(wrapperspb.StringValue)
		if err := conn.Invoke(b.Context(), work.path, wrapperspb.String(want), got); err != nil {
			return err
		}

		if got.Value != want {
			return fmt.Errorf("got %.20q of %d bytes, want %.20q of %d", got.Value, len(got.Value), want, len(want))
		}
		return nil
	}

	return productionClient{send: call, close: func() { _ = conn.Close() }}
}
