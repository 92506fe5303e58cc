package domaintls

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Limits caps the number of new certificate orders. Zero means no limit.
type Limits struct {
	// PerHour limits the hourly orders of all namespaces together.
	PerHour int
	// PerNamespace limits the hourly orders of each namespace.
	PerNamespace int
	// PerRegisteredDomain limits the weekly orders for all names under one registered domain.
	PerRegisteredDomain int
	// Issuers restricts PerRegisteredDomain to orders with these issuers; "" means all.
	Issuers string
}

// Order is a request for a new certificate.
type Order struct {
	// Name is the certificate's subject. Namespace is the namespace of the domain that allows the name.
	Name, Namespace string
	// Issuers identifies the issuers that the order goes to.
	Issuers string
}

// The sliding windows over which certificate orders are counted.
const (
	hour = time.Hour
	week = 7 * 24 * time.Hour
)

// limit is a single issuance limit that applies to an order.
type limit struct {
	option string
	of     string // the namespace or registered domain; "" for all orders
	bound  int
	window time.Duration
}

// of returns the limits that apply to an order.
func (limits *Limits) of(o Order) []limit {
	all := []limit{
		{"per_hour", "", limits.PerHour, hour},
		{perNamespace, o.Namespace, limits.PerNamespace, hour},
	}
	coversIssuers := limits.Issuers == "" || limits.Issuers == o.Issuers
	if registered := registeredDomain(o.Name); limits.PerRegisteredDomain > 0 && registered != "" && coversIssuers {
		all = append(all, limit{perRegisteredDomain, registered, limits.PerRegisteredDomain, week})
	}
	return all
}

const (
	perNamespace        = "per_namespace"
	perRegisteredDomain = "per_registered_domain"
)

// Limiter counts orders for new certificates and rejects those that exceed its [Limits]. It is safe for concurrent
// use.
type Limiter struct {
	limits atomic.Pointer[Limits]

	mu      sync.Mutex
	counted map[string]time.Time // when each name was last counted
	taken   map[group][]taken    // the orders counted in each group, oldest first
	swept   time.Time            // when all groups were last pruned
	refused map[Refusal]uint64
}

// group identifies the orders that count against the same limit. It pairs an option name, such as per_namespace,
// with the namespace or registered domain being counted ("" for per_hour).
type group struct{ option, of string }

// taken records a certificate order that [Limiter.Take] allowed, and the time when it stops counting against a
// limit.
type taken struct {
	name  string
	until time.Time
}

// Refusal is the key by which rejected orders are counted.
type Refusal struct {
	// Namespace is the namespace of the rejected order.
	Namespace string
	// Limit is the option that was exceeded: per_hour, per_namespace or per_registered_domain.
	Limit string
}

// LimitError reports that an order exceeds a limit.
type LimitError struct {
	Refusal
	// Bound is the value of the limit.
	Bound int
	// Until is when the limit allows another order.
	Until time.Time
}

// Error implements [error].
func (e *LimitError) Error() string {
	per := "hour"
	if e.Limit == perRegisteredDomain {
		per = "week and registered domain"
	}
	return fmt.Sprintf("namespace %s: the limit of %d new certificates per %s (option %s) is reached until %s",
		e.Namespace, e.Bound, per, e.Limit, e.Until.UTC().Format(time.RFC3339))
}

// NewLimiter returns a limiter with no limits set.
func NewLimiter() *Limiter {
	l := &Limiter{counted: map[string]time.Time{}, taken: map[group][]taken{}, refused: map[Refusal]uint64{}}
	l.limits.Store(&Limits{})
	return l
}

// Configure changes the limits and keeps the counts.
func (l *Limiter) Configure(limits Limits) { l.limits.Store(&limits) }

// Take counts an order against the limits, or returns a [*LimitError] if a limit is reached. Repeated orders for a name
// within an hour count only once, unless the earlier order has failed.
func (l *Limiter) Take(o Order, now time.Time) error {
	limits := l.limits.Load().of(o)
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) >= hour {
		l.forget(now)
	}
	if at, ok := l.counted[o.Name]; ok && now.Sub(at) < hour {
		return nil
	}
	for _, limit := range limits {
		all := l.live(group{limit.option, limit.of}, now)
		if limit.bound > 0 && len(all) >= limit.bound {
			e := &LimitError{Refusal{o.Namespace, limit.option}, limit.bound, all[len(all)-limit.bound].until}
			l.refused[e.Refusal]++
			return e
		}
	}
	l.counted[o.Name] = now
	for _, limit := range limits {
		g := group{limit.option, limit.of}
		l.taken[g] = append(l.taken[g], taken{o.Name, now.Add(limit.window)})
	}
	return nil
}

// Failed records that an order produced no certificate, so the next order for the name counts again. The failed order
// no longer counts against the registered domain, because CAs count only issued certificates for that limit.
func (l *Limiter) Failed(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, ok := l.counted[name]; !ok {
		return
	}
	delete(l.counted, name)
	g := group{perRegisteredDomain, registeredDomain(name)}
	l.keep(g, slices.DeleteFunc(l.taken[g], func(t taken) bool { return t.name == name }))
}

// live removes the orders in g that have left their time window, and returns the rest. The caller must hold l.mu.
func (l *Limiter) live(g group, now time.Time) []taken {
	all := l.taken[g]
	ended := 0
	for ended < len(all) && !now.Before(all[ended].until) {
		ended++
	}
	l.keep(g, all[ended:])
	return all[ended:]
}

// keep replaces the counted orders of g, and deletes the map entry if none are left. The caller must hold l.mu.
func (l *Limiter) keep(g group, all []taken) {
	if len(all) == 0 {
		delete(l.taken, g)
	} else {
		l.taken[g] = all
	}
}

// forget drops all expired orders.
func (l *Limiter) forget(now time.Time) {
	l.swept = now
	maps.DeleteFunc(l.counted, func(_ string, at time.Time) bool { return now.Sub(at) >= hour })
	for g := range l.taken {
		l.live(g, now)
	}
}

// Counts returns the orders of the last hour by namespace, and the total numbers of rejected orders.
func (l *Limiter) Counts(now time.Time) (inHour map[string]int, refused map[Refusal]uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(now)
	inHour = map[string]int{}
	for g, all := range l.taken {
		if g.option == perNamespace {
			inHour[g.of] = len(all)
		}
	}
	return inHour, maps.Clone(l.refused)
}
