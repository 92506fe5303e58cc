package browser

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const (
	shopKey    = "globex-0123456789abcdefgh"
	shopSecret = "0123456789abcdef0123456789abcdef"
	shopRoute  = `{"paths": ["/orders"], "service": "app", "modules": ["hook"],
		"use": [{"jwt": {"secret": "signing"}}, {"key-auth": {"key_header": "X-Api-Key"}}%s]}`
	barWidth = 10 * time.Second

	routineRequests = 48 // in each round, unless the machine is slow
)

// incidentShop is a namespace with two instances of a service, and a route that is always over its rate limit.
type incidentShop struct {
	name      string
	c         *harness.Caddy
	good, bad string // addresses
	broken    atomic.Bool
	clients   sync.Map // a context.CancelFunc for each query
}

type incident struct {
	name     string
	instance func(*incidentShop, http.ResponseWriter, *http.Request) // replaces one instance; may be nil
	// The change that causes it, if any.
	kind, resource, body string
	want                 string // in the first suspect
}

func (in incident) open(t *testing.T, c *harness.Caddy) *incidentShop {
	t.Helper()
	s := &incidentShop{name: in.name, c: c}
	for _, address := range []*string{&s.good, &s.bad} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if address == &s.bad && in.instance != nil && s.broken.Load() {
				in.instance(s, w, r)
			}
		}))
		t.Cleanup(server.Close)
		*address = server.Listener.Addr().String()
	}

	put(t, c, "namespace/"+s.name, `{}`)
	for _, r := range [][3]string{
		{"domain", "shop", `{"patterns": ["` + s.name + `.test"]}`},
		{"service", "app", `{"urls": ["http://` + s.good + `", "http://` + s.bad + `"]}`},
		{"module", "hook", moduleOf(`export const responseModifier = () => {};`)},
		{"secret", "signing", `{"data": "` + shopSecret + `"}`},
		{"consumer", "globex", `{}`},
		{"key", "prod", `{"consumer": "globex", "value": "` + shopKey + `"}`},
		{"route", "orders", fmt.Sprintf(shopRoute, "")},
		{
			"route",
			"routine",
			`{"paths": ["/routine"], "service": "app", "use": [{"rate-limit": {"limit": 1, "window": "24h"}}]}`,
		},
		{"module", "hook", moduleOf(`export const responseModifier = () => { /* harmless */ };`)},
	} {
		put(t, c, r[0]+"/"+s.name+"/"+r[1], r[2])
	}

	return s
}

// traffic sends orders, each with some routine requests. It returns the bar in which most of the slower orders ended.
func (s *incidentShop) traffic(t *testing.T, orders, routineEach int) time.Time {
	t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"HS256"}`)) + "." +
		encode(fmt.Appendf(nil, `{"sub":"ada","exp":%d}`, time.Now().Add(time.Hour).Unix()))
	mac := hmac.New(sha256.New, []byte(shopSecret))
	mac.Write([]byte(token))

	header := http.Header{
		"Host":          {s.name + ".test"},
		"X-Api-Key":     {shopKey},
		"Authorization": {"Bearer " + token + "." + encode(mac.Sum(nil))},
	}

	get := func(path, id string) {
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		s.clients.Store(id, leave)
		_, err := harness.Do(ctx, harness.Request{Method: "GET", URL: s.c.Site + path + "?" + id, Header: header})
		if err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("GET %s?%s: %v, want a response or a cancellation", path, id, err)
		}
	}

	ended := make([]time.Time, orders)
	var wg sync.WaitGroup
	for i := range ended {
		wg.Go(func() {
			get("/orders", strconv.Itoa(i))
			ended[i] = time.Now()
		})
		for range routineEach {
			get("/routine", "routine")
		}
	}

	wg.Wait()
	slices.SortFunc(ended, time.Time.Compare)
	return ended[len(ended)*3/4].Truncate(barWidth)
}

// Each incident has fewer requests than the routine 429s beside it, and an unrelated change follows its cause. Orders
// drop during the incident, as if clients were waiting, so the share of the 429s rises.
func TestFirstSuspect(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)

	incidents := []incident{
		{
			name:     "slow-instance",
			want:     "Slow",
			instance: func(*incidentShop, http.ResponseWriter, *http.Request) { <-time.After(2 * time.Second) },
		},
		{
			name: "hanging-instance", want: "499",
			instance: func(s *incidentShop, _ http.ResponseWriter, r *http.Request) {
				<-time.After(2 * time.Second)
				leave, _ := s.clients.Load(r.URL.RawQuery)
				leave.(context.CancelFunc)()
				<-r.Context().Done()
			},
		},
		{
			name: "failing-instance", want: "responded with 500",
			instance: func(_ *incidentShop, w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusInternalServerError)
			},
		},
		{"rotated-secret", nil, "secret", "signing", `{"data": "new` + shopSecret + `"}`, "signature"},
		{
			"expired-key",
			nil,
			"key",
			"prod",
			`{"consumer": "globex", "value": "` + shopKey + `", "expiresAt": "2020-01-01T00:00:00Z"}`,
			"Consumer globex",
		},
		{
			"low-limit",
			nil,
			"route",
			"orders",
			fmt.Sprintf(shopRoute, `, {"rate-limit": {"limit": 2, "window": "1h"}}`),
			"429orders",
		},
		{"moved-route", nil, "route", "orders", `{"paths": ["/v2/orders"], "service": "app"}`, "no route for /orders"},
		{
			"broken-module",
			nil,
			"module",
			"hook",
			moduleOf(`export const responseModifier = () => { throw new Error("no price list"); };`),
			"no price list",
		},
		{
			"slow-module",
			nil,
			"module",
			"hook",
			moduleOf(
				`export const responseModifier = async () => { await new Promise((go) => setTimeout(go, 2000)); };`,
			),
			"Sloworders",
		},
	}

	shops := make([]*incidentShop, len(incidents))
	for i, in := range incidents {
		shops[i] = in.open(t, c)
	}

	// Each round starts with a bar, which leaves a slow machine the most time to finish within it.
	bars := make([]time.Time, len(shops))
	round := func(orders, routineEach int) (barsTaken int) {
		nextBar(t, c)
		began := time.Now().Truncate(barWidth)
		var wg sync.WaitGroup
		for i, s := range shops {
			wg.Go(func() { bars[i] = s.traffic(t, orders, routineEach) })
		}
		wg.Wait()
		return 1 + int(time.Since(began)/barWidth)
	}

	barsTaken := round(routineRequests, 1)
	for i, in := range incidents {
		shops[i].broken.Store(true)
		if in.kind != "" {
			put(t, c, in.kind+"/"+in.name+"/"+in.resource, in.body)
		}
		put(t, c, "secret/"+in.name+"/unrelated", `{"data": "x"}`)
	}

	// If the first round has taken several bars, as many routine requests in one bar would be a real rise.
	round(routineRequests/4, max(1, 4/barsTaken))
	p := openConsole(t, b, c.Site)
	for i, in := range incidents {
		s, bar := shops[i], bars[i]
		t.Run(in.name, func(t *testing.T) {
			p := page{tab{t, p.ctx}}
			p.visit("#/history")
			p.choose(".switcher", s.name)
			p.visit(fmt.Sprintf("#/overview/%d-%d", bar.UnixMilli(), bar.Add(barWidth).UnixMilli()))
			p.see(".totals", "Requests")
			p.do(chromedp.Focus(".plot"), chromedp.KeyEvent(kb.End), chromedp.KeyEvent(kb.Enter))
			const first = ".inspector div > .causes > li:first-child"
			p.see(first, in.want)
			if in.instance == nil {
				p.see(".began ~ .changes li", "changed "+in.kind+" "+s.name+"/"+in.resource)
				return
			}

			p.see(first, s.bad)
			p.see(".inspector .instances", s.good)
			p.see(".inspector .began", "was still healthy")
			p.await(`!document.querySelector(".began ~ .changes")?.textContent.includes("created service")`)
		})
	}
}
