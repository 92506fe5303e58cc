package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// What a simulated upstream does with a request.
const (
	responds  = "responds"
	busy      = "busy"     // responds with 503
	refuses   = "refuses"  // the connection
	switchOff = "is off"   // connecting takes 3 s and fails
	hangsUp   = "hangs up" // after reading the request
	hangs     = "hangs"    // after reading the request
)

// fleet is a service whose upstreams are simulated in place of a proxy. It needs a synctest bubble.
type fleet struct {
	pools   Pools
	service *Service
	logs    *observer.ObservedLogs

	mu    sync.Mutex
	modes []string
}

// visit is what one upstream did and got.
type visit struct {
	upstream   int
	mode, body string
}

func newFleet(res resource.Service, modes ...string) *fleet {
	core, logs := observer.New(zap.InfoLevel)
	f := &fleet{logs: logs, modes: modes}
	f.pools.Configure(Options{Logger: zap.New(core), MaxBody: 10})
	for i := range modes {
		res.URLs = append(res.URLs, fmt.Sprintf("http://192.0.2.%d", i))
	}
	f.edit(res)
	return f
}

// edit replaces the service.
func (f *fleet) edit(res resource.Service) {
	res.Namespace, res.Name = "default", "s"
	s, err := Compile(&res, f.service)
	if err != nil {
		panic(err)
	}
	f.service = s
	f.pools.Swap([]*Service{s}, func() {})
}

func (f *fleet) set(i int, mode string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.modes[i] = mode
}

// send returns the status and the body that the client gets, and the attempts.
func (f *fleet) send(ctx context.Context, method, body string) (status int, from string, attempts []visit) {
	r := httptest.NewRequestWithContext(ctx, method, "/", strings.NewReader(body))
	if body == "" {
		r.Body = http.NoBody
	}
	return f.serve(r)
}

func (f *fleet) serve(r *http.Request) (status int, from string, attempts []visit) {
	w := httptest.NewRecorder()
	err := f.pools.NewExchange(r.Context(), Request{Service: f.service, Attempts: new(Attempts)}).Forward(w, r, fleetForwarder{f, &attempts})
	if failure, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		return failure.Status, "", attempts
	}
	return w.Code, w.Body.String(), attempts
}

type fleetForwarder struct {
	*fleet
	attempts *[]visit
}

// Forward implements [Forwarder] as the fast path does.
func (f fleetForwarder) Forward(w http.ResponseWriter, r *http.Request) error {
	x := ExchangeFrom(r.Context())
	for {
		t := x.Next(r.Context())
		again := false
		res, err := x.Intercept() //nolint:bodyclose // it is in memory
		if res == nil && err == nil {
			res, err = f.roundTrip(t.Index, x.UpstreamRequest(httptrace.WithClientTrace(r.Context(), new(httptrace.ClientTrace)), r)) //nolint:bodyclose // so is this
			again, err = x.EndAttempt(r, res, err, false)
		}
		if err == nil {
			w.WriteHeader(res.StatusCode)
			_, err = io.Copy(w, res.Body)
		}
		if !again {
			return err
		}
	}
}

func (f fleetForwarder) roundTrip(i int, r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	v := visit{upstream: i, mode: f.modes[i]}
	f.mu.Unlock()
	defer func() { *f.attempts = append(*f.attempts, v) }()
	if v.mode == switchOff {
		select {
		case <-time.After(3 * time.Second):
		case <-r.Context().Done():
		}
	}
	if v.mode == refuses || v.mode == switchOff {
		return nil, errors.New("no connection")
	}
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	body, err := io.ReadAll(r.Body)
	v.body = string(body)
	res := &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(fmt.Sprint(i)))}
	switch v.mode {
	case hangs:
		<-r.Context().Done()
		return nil, context.Cause(r.Context())
	case hangsUp:
		return nil, io.EOF
	case busy:
		res.StatusCode = http.StatusServiceUnavailable
	}
	return res, err
}
