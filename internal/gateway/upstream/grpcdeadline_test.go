package upstream

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/http2"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// resettingUpstream ends each gRPC call with an error after some time. It is also the forwarder for those calls.
type resettingUpstream struct {
	after    time.Duration
	err      error
	responds bool   // it first sends the header
	body     string // and this

	clientGot string // the gRPC status, "no response" or "broken body"
}

func (u *resettingUpstream) Forward(w http.ResponseWriter, r *http.Request) error {
	res, err := ExchangeFrom(r.Context()).RoundTrip(r, &Via{Transport: u})
	if err != nil {
		u.clientGot = "no response"
		return err
	}
	defer res.Body.Close()

	u.clientGot = "broken body"
	if _, err := io.Copy(w, res.Body); err == nil {
		u.clientGot = res.Header.Get("Grpc-Status") + res.Trailer.Get("Grpc-Status")
	}
	return nil
}

func (u *resettingUpstream) Send(_ *http.Request, _ TransportKey, a *http1.Attempt) (*http.Response, error) {
	a.Stage = http1.Sent
	if !u.responds {
		_, err := u.Read(nil)
		return nil, err
	}

	return &http.Response{
		StatusCode:    http.StatusOK,
		ProtoMajor:    2,
		Header:        http.Header{"Content-Type": {"application/grpc"}},
		ContentLength: -1,
		Body:          io.NopCloser(io.MultiReader(iotest.HalfReader(strings.NewReader(u.body)), u)),
	}, nil
}

func (u *resettingUpstream) Read([]byte) (int, error) {
	time.Sleep(u.after)
	return 0, u.err
}

func TestResetAtGRPCDeadline(t *testing.T) {
	type result struct {
		ClientGot string
		CountsAs  uint16 // 0 for the status of the error
		Healthy   bool
		Failures  uint64
	}
	const message, empty, deadline = "\x01\x00\x00\x00\x02hi", "\x00\x00\x00\x00\x00", 300 * time.Millisecond
	reset := http2.StreamError{Code: http2.ErrCodeCancel}
	exceeded := result{ClientGot: "4", CountsAs: 504, Healthy: true}
	cutOff := result{ClientGot: "broken body", CountsAs: 504, Healthy: true}
	unavailable := result{ClientGot: "14", CountsAs: 502}
	broken := result{ClientGot: "broken body", CountsAs: 502}
	failed := result{ClientGot: "no response", Failures: 1}

	for name, tt := range map[string]struct {
		timeout  string
		upstream resettingUpstream
		want     result
	}{
		"before the header": {"300m", resettingUpstream{after: deadline, err: reset}, exceeded},
		"rounded timeout":   {"300900u", resettingUpstream{after: deadline, err: reset}, exceeded},
		"after the header":  {"300m", resettingUpstream{after: deadline, err: reset, responds: true}, exceeded},
		"between messages": {
			"300m", resettingUpstream{after: deadline, err: reset, responds: true, body: message + empty}, exceeded,
		},
		"in a prefix": {
			"300m", resettingUpstream{after: deadline, err: reset, responds: true, body: message + empty[:4]}, cutOff,
		},
		"in a message": {
			"300m", resettingUpstream{after: deadline, err: reset, responds: true, body: empty + message[:6]}, cutOff,
		},
		"long silence": {
			"2S",
			resettingUpstream{after: 2 * time.Second, err: reset},
			result{ClientGot: "4", CountsAs: 504, Healthy: true, Failures: 1},
		},
		"long stream": {
			"2S", resettingUpstream{after: 2 * time.Second, err: reset, responds: true, body: message}, exceeded,
		},
		"early, after the header": {
			"1S",
			resettingUpstream{after: deadline, err: reset, responds: true},
			broken,
		},
		"lost after the header": {"", resettingUpstream{err: io.ErrUnexpectedEOF, responds: true}, unavailable},
		"lost between messages": {
			"1S", resettingUpstream{err: io.ErrUnexpectedEOF, responds: true, body: message + empty}, unavailable,
		},
		"lost in a message": {
			"", resettingUpstream{err: io.ErrUnexpectedEOF, responds: true, body: message[:6]}, broken,
		},
		"reset between messages": {"", resettingUpstream{err: reset, responds: true, body: message}, broken},
		"early":                  {"400m", resettingUpstream{after: deadline, err: reset}, failed},
		"lost connection":        {"300m", resettingUpstream{after: deadline, err: io.ErrUnexpectedEOF}, failed},
		"no timeout":             {"", resettingUpstream{after: deadline, err: reset}, failed},
		"no unit":                {"300", resettingUpstream{after: deadline, err: reset}, failed},
		"negative":               {"-1S", resettingUpstream{after: deadline, err: reset}, failed},
		"overflow":               {"99999999H", resettingUpstream{after: deadline, err: reset}, failed},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(withChecks(`"passive": {"fail_duration": "1m", "unhealthy_status": [5]}`), responds)
				r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
				r.Header.Set("Content-Type", "application/grpc")
				r.Header.Set("Grpc-Timeout", tt.timeout)

				attempts := new(Attempts)
				x := f.pools.NewExchange(t.Context(), Request{Service: f.service, Attempts: attempts})
				_ = x.Forward(httptest.NewRecorder(), r, &tt.upstream) // clientGot shows an error

				got := result{
					ClientGot: tt.upstream.clientGot,
					CountsAs:  attempts.Status,
					Healthy:   f.health(0).Healthy,
					Failures:  f.service.Stats.Failures.Load(),
				}
				if diff := cmp.Diff(tt.want, got); diff != "" {
					t.Errorf("result of the call (-want +got):\n%s", diff)
				}
			})
		})
	}
}
