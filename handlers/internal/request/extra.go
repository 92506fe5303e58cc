package request

import (
	"context"
	"math"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Extra is the state that few requests need: token counts, failover and error formats.
type Extra struct {
	// Budgets are the counters to which Usage is charged.
	Budgets []Budget
	Usage   *tail.Usage
	// Cost is the sum of all charges, in millionths. It is nil unless a model with a price has been used.
	Cost *float64
	// AllModelsPriced reports whether all models of a request have a price. It is nil unless llm is serving a call.
	AllModelsPriced func(*http.Request) bool
	// countedEarlier lists the counters in which an earlier pass through the steps has counted the request.
	countedEarlier *Counted
	// IsUnbilled is set for a request that quotas must not count, such as a repetition.
	IsUnbilled bool

	// LateStep waits for the last guard. It may be nil.
	LateStep *LateStep

	// WebSocket is set when a connection of the policy websocket has ended.
	WebSocket *tail.WebSocket

	// BeforeProxy runs between the last step and the route's last module. It may be nil.
	BeforeProxy func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error
	// BeforeModule returns the request with which a module runs. It may be nil.
	BeforeModule func(*http.Request) *http.Request

	// The following fields are set if a step reports usage, and ClientHeader also for a [LateHandler].
	ClientHeader http.Header // the client's header, before the first step
	ClientQuery  string
	Credentials  Credentials
	RouteService *resource.Service // may be nil

	// Service replaces that of the route, unless it is "". RetryOn is set from the service that gets the request.
	Service       string
	RetryOn       []int
	FailedOver    bool
	targetService *resource.Service // the service that gets the request

	// WriteError writes the error responses of the policy ErrorPolicy. It may be nil.
	WriteError  func(w http.ResponseWriter, r *http.Request, status int, message string)
	ErrorPolicy string
}

// EnsureExtra returns the extra state, and creates it if necessary.
func (s *State) EnsureExtra() *Extra {
	if f := s.ensureOptional(); f.extra == nil {
		f.extra = new(Extra)
	}
	return s.optional.extra
}

// PeekExtra returns the extra state, or nil.
func (s *State) PeekExtra() *Extra {
	if s.optional == nil {
		return nil
	}
	return s.optional.extra
}

// PrepareForModule returns the result of [Extra.BeforeModule], or else r.
func (s *State) PrepareForModule(r *http.Request) *http.Request {
	if extra := s.PeekExtra(); extra != nil && extra.BeforeModule != nil {
		return extra.BeforeModule(r)
	}
	return r
}

// MatchForChosenService returns the match to serve: m, or m with the service that a policy or else a hook has chosen.
func (s *State) MatchForChosenService(ctx context.Context, m gateway.Match) (_ gateway.Match, err error) {
	extra := s.PeekExtra()
	service := s.Script.Decisions().Service
	if extra != nil && extra.Service != "" {
		service = extra.Service
	}
	if service != "" {
		m, err = m.WithService(ctx, service)
	}

	if extra != nil {
		extra.RetryOn = m.RetryOn()
		if m.Route.Service != nil {
			extra.targetService = m.Route.Service.Resource
		}
	}
	return m, err
}

// usage returns e.Usage, or nil if e is nil.
func (e *Extra) usage() *tail.Usage {
	if e == nil {
		return nil
	}
	return e.Usage
}

// logUsage adds the tokens and the cost of a request to the access log. e may be nil.
func (e *Extra) logUsage(enc zapcore.ObjectEncoder) {
	u := e.usage()
	if u == nil {
		return
	}

	enc.AddString("model", u.Model)
	enc.AddInt("input_tokens", u.Input)
	enc.AddInt("cached_tokens", u.Cached)
	enc.AddInt("output_tokens", u.Output)
	if u.CacheWrite > 0 {
		enc.AddInt("cache_write_tokens", u.CacheWrite)
	}
	if e.Cost != nil {
		// The cost is counted and logged in millionths of the currency. It keeps six decimal places, so that the logged
		// costs add up to the total. That rounds away only the noise of floating-point arithmetic.
		enc.AddFloat64("cost", math.Round(*e.Cost*ratelimit.Million)/ratelimit.Million)
	}
	if u.Estimated {
		enc.AddBool("estimated", true)
	}
}
