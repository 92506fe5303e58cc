package upstream

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"net/http"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// The messages of grpc.health.v1 have one field each. Encoding them here spares this package, and its tests, the
// compilation of all of gRPC, which their generated package imports.
const (
	healthServiceField = 1 // of HealthCheckRequest
	healthStatusField  = 1 // of HealthCheckResponse
	healthServing      = 1 // the status SERVING

	grpcPrefixSize   = 5 // before each message: a flag for compression, and the length
	maxGRPCCheckBody = 64 << 10
)

var healthStatusNames = [...]string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

// grpcCheck holds the settings of health_checks.active.grpc.
type grpcCheck struct {
	Service string `json:"service"` // "" asks about the whole server
}

// withHTTP2 returns the target for a check that needs HTTP/2, whichever version the service uses.
func (t *Target) withHTTP2() *Target {
	checked := *t
	checked.Transport.OwnScheme = true
	checked.Transport.HTTP2 = true
	return &checked
}

// makeCall turns the request of a check into a call of the method Check.
func (c *grpcCheck) makeCall(req *http.Request) {
	message := protowire.AppendTag(nil, healthServiceField, protowire.BytesType)
	message = protowire.AppendString(message, c.Service)
	body := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	body = append(body, message...)

	req.Method = http.MethodPost
	req.URL.Path = "/grpc.health.v1.Health/Check"
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	req.Body = io.NopCloser(bytes.NewReader(body))
	req.GetBody = nil
	req.ContentLength = int64(len(body))
}

// evaluateGRPC is [checker.evaluate] for the response to such a call.
func evaluateGRPC(res *http.Response) (result string, passed bool) {
	if res.StatusCode != http.StatusOK || !isGRPC(res.Header) {
		return "status " + strconv.Itoa(res.StatusCode) + ", but not a gRPC response", false
	}

	body, err := io.ReadAll(io.LimitReader(res.Body, maxGRPCCheckBody))
	if err != nil {
		return "the gRPC response broke off: " + err.Error(), false
	}
	if failure := cmp.Or(grpcFailure(res.Header), grpcFailure(res.Trailer)); failure != nil {
		return "gRPC status " + failure.name, false
	}

	status, ok := parseHealthStatus(body)
	if !ok || res.Trailer.Get("Grpc-Status") == "" {
		return "the gRPC response is malformed", false
	}
	if status >= uint64(len(healthStatusNames)) {
		return "serving status " + strconv.FormatUint(status, 10), false
	}
	return healthStatusNames[status], status == healthServing
}

// parseHealthStatus reads a body with one uncompressed HealthCheckResponse.
func parseHealthStatus(body []byte) (status uint64, ok bool) {
	if len(body) < grpcPrefixSize || body[0] != 0 {
		return 0, false
	}
	message := body[grpcPrefixSize:]
	if binary.BigEndian.Uint32(body[1:]) != uint32(len(message)) {
		return 0, false
	}

	for len(message) > 0 {
		number, wireType, size := protowire.ConsumeField(message)
		if size < 0 {
			return 0, false
		}
		if number == healthStatusField && wireType == protowire.VarintType {
			_, _, tagSize := protowire.ConsumeTag(message)
			status, _ = protowire.ConsumeVarint(message[tagSize:])
		}
		message = message[size:]
	}
	return status, true
}
