package upstream

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/http1"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// bodyRecorder notes the announced length and the body of a request.
type bodyRecorder struct{ strings.Builder }

func (b *bodyRecorder) Forward(_ http.ResponseWriter, r *http.Request) error {
	res, err := ExchangeFrom(r.Context()).RoundTrip(r, &Via{Transport: b})
	if err != nil {
		return err
	}
	return res.Body.Close()
}

func (b *bodyRecorder) Send(r *http.Request, _ TransportKey, _ *http1.Attempt) (_ *http.Response, err error) {
	if fmt.Fprint(b, r.ContentLength); r.Body != nil {
		_, err = io.Copy(b, r.Body)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, err
}

// A GET over HTTP/3 announces a body to the upstream only if it has one.
func TestBodyOfHTTP3Get(t *testing.T) {
	long := strings.Repeat("query", 1000)
	for body, want := range map[string]string{"": "0", "q": "-1q", long: "-1" + long} {
		f, got := newFleet(resource.Service{}, responds), new(bodyRecorder)
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", io.MultiReader(strings.NewReader(body)))
		r.ProtoMajor = 3
		err := f.pools.NewExchange(t.Context(), Request{Service: f.service, Attempts: new(Attempts)}).Forward(httptest.NewRecorder(), r, got)
		if err != nil || got.String() != want {
			t.Errorf("got %.20q, %v; want %.20q", got.String(), err, want)
		}
	}
}
