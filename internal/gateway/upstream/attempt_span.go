package upstream

import (
	"context"
	"net"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
)

// startSpan starts the span of the current attempt.
func (x *Exchange) startSpan(ctx context.Context) (context.Context, trace.Span) {
	attributes := []attribute.KeyValue{
		attribute.String("dgate.namespace", x.Service.Resource.Namespace),
		attribute.String("dgate.service", x.Service.Resource.Name),
	}
	if !x.scriptChoseTargets { // a script may build its URL from the client's data
		attributes = append(attributes, serverAttributes(x.target.Dial)...)
	}
	return telemetry.StartSpan(ctx, "dgate.upstream", trace.SpanKindClient, attributes...)
}

// serverAttributes describes a [Target.Dial] in the terms of OpenTelemetry's conventions.
func serverAttributes(dial string) []attribute.KeyValue {
	if socket, isUnix := strings.CutPrefix(dial, "unix/"); isUnix {
		return []attribute.KeyValue{attribute.String("server.address", socket)}
	}

	host, portText, _ := net.SplitHostPort(dial) // every other target has a host and a port
	port, _ := strconv.Atoi(portText)
	return []attribute.KeyValue{attribute.String("server.address", host), attribute.Int("server.port", port)}
}
