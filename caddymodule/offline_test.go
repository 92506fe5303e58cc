package caddymodule

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/certmagic"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/caddymodule/internal/offline"
	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestOfflineReturnsErrors(t *testing.T) {
	// The reverse proxy needs the events app, and Caddy remembers that it failed.
	broken, err := caddy.ProvisionContext(&caddy.Config{
		AppsRaw: caddy.ModuleMap{"events": []byte(`{"subscriptions":[{"handlers":[{"handler":"missing"}]}]}`)},
	})
	if err == nil {
		t.Fatal("the configuration is valid")
	}
	if g, err := offline.New(offline.Within(t.Context(), broken), offline.Options{}); g != nil || err == nil {
		t.Errorf("got %v, %v; want only an error", g, err)
	}
}

func TestTestRunLeavesServerAlone(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	t.Cleanup(func() { _ = caddy.Stop() })
	if err := caddy.Load(
		[]byte(
			`{"admin": {"disabled": true}, "storage": {"module": "dgate"}, "apps": {"dgate": {"storage": "memory"}}}`,
		),
		true,
	); err != nil {
		t.Fatal(err)
	}

	app, err := caddy.ActiveContext().App("dgate")
	if err != nil {
		t.Fatal(err)
	}
	a := app.(*App)
	t.Cleanup(a.node.Limiter.Forget)

	upstream := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }),
	)
	defer upstream.Close()
	module := &resource.Module{Name: "m", Namespace: "default", Payload: []byte(`import { take } from "dgate/limit";
export const requestModifier = () => { if (!take("all", 1, "1h").allowed) throw new Error("limited") }`)}
	put(t, a, module)

	// Responses of both the fake and the real upstream count as failures.
	put(t, a, &resource.Service{
		Name: "s", Namespace: "default", URLs: []string{upstream.URL},
		Proxy: []byte(`{"health_checks":{"passive":{"fail_duration":"1h","unhealthy_status":[200,204]}}}`),
	})

	put(t, a, &resource.Route{
		Name: "r", Namespace: "default", Paths: []string{"/"}, Methods: []string{"GET"}, Service: "s",
		Modules: []string{"m"},
		Use:     []byte(`[{"rate-limit":{"limit":1,"window":"1h","by":"all"}}]`),
	})

	registered, _ := errors.AsType[prometheus.AlreadyRegisteredError](
		a.ctx.GetMetricsRegistry().Register(prometheus.NewGaugeVec(
			prometheus.GaugeOpts{
				Name: "caddy_reverse_proxy_upstreams_healthy", Help: "Health status of reverse proxy upstreams.",
			},
			[]string{"upstream"})),
	)

	healthy := registered.ExistingCollector.(*prometheus.GaugeVec)
	healthy.WithLabelValues("other.test:80").Set(1)
	logger, storage := caddy.Log(), certmagic.Default.Storage
	testRun := func() {
		t.Helper()
		got, err := a.TestModule(t.Context(), adminext.ModuleTest{
			Module: module, Request: explain.Request{Method: "GET", URL: "/"},
		})
		if err != nil || got.Status != http.StatusOK {
			t.Fatalf("test run: %+v, %v", got, err)
		}
	}

	testRun()
	if caddy.Log() != logger || certmagic.Default.Storage != storage {
		t.Error("the default logger or the default certificate storage was replaced")
	}
	if !healthy.DeleteLabelValues("other.test:80") {
		t.Error("the upstream health metric was reset")
	}

	w := httptest.NewRecorder()
	r := caddyhttp.PrepareRequest(
		httptest.NewRequest(http.MethodGet, "/", nil), caddy.NewReplacer(), w, new(caddyhttp.Server),
	)
	if err := handlers.NewGateway(a, a.logger).ServeHTTP(w, r, nil); err != nil || w.Code != http.StatusNoContent {
		t.Fatalf("live request: %d, %v", w.Code, err)
	}

	testRun() // the live limits are used up now, and the live upstream is unhealthy
}

func TestOfflineClientAddress(t *testing.T) {
	g, err := offline.New(t.Context(), offline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()

	for header, want := range map[string]string{
		"": "127.0.0.1", "192.0.2.7": "192.0.2.7", "192.0.2.7 , 192.0.2.8": "192.0.2.7",
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("X-Forwarded-For", header)
		g.ServeHTTP(httptest.NewRecorder(), r)
		if r.RemoteAddr != want+":50000" {
			t.Errorf("%q: got %s, want %s", header, r.RemoteAddr, want)
		}
	}
}
