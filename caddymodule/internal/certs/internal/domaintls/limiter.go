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
	// RegisteredDomainIssuers restricts PerRegisteredDomain to orders with these issuers; "" means all.
	RegisteredDomainIssuers string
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
	option    string
	subject   string // the namespace or registered domain; "" for all orders
	maxOrders int
	window    time.Duration
}

// applyingTo returns the limits that apply to an order.
func (limits *Limits) applyingTo(o Order) []limit {
	all := []limit{
		{option: "per_hour", maxOrders: limits.PerHour, window: hour},
		{option: perNamespace, subject: o.Namespace, maxOrders: limits.PerNamespace, window: hour},
	}

	coversIssuers := limits.RegisteredDomainIssuers == "" || limits.RegisteredDomainIssuers == o.Issuers
	registered := registeredDomain(o.Name)
	if limits.PerRegisteredDomain > 0 && registered != "" && coversIssuers {
		all = append(all, limit{
			option:    perRegisteredDomain,
			subject:   registered,
			maxOrders: limits.PerRegisteredDomain,
			window:    week,
		})
	}
	return all
}

// The names of the options that set the limits.
const (
	perNamespace        = "per_namespace"
	perRegisteredDomain = "per_registered_domain"
)

// Limiter counts orders for new certificates and rejects those that exceed its [Limits]. It is safe for concurrent
// use.
type Limiter struct {
	limits atomic.Pointer[Limits]

	mu         sync.Mutex
	counted    map[string]time.Time     // when each name was last counted
	orders     map[group][]countedOrder // the orders counted in each group, oldest first
	lastPruned time.Time                // when all groups were last pruned
	refused    map[Refusal]uint64
}

// group identifies the orders that count against the same limit. It pairs an option name, such as per_namespace,
// with the namespace or registered domain being counted ("" for per_hour).
type group struct{ option, subject string }

// countedOrder records a certificate order that [Limiter.CountOrder] allowed, and the time when it stops counting
// against a limit.
type countedOrder struct {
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
	// MaxOrders is the value of the limit.
	MaxOrders int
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
		e.Namespace, e.MaxOrders, per, e.Limit, e.Until.UTC().Format(time.RFC3339))
}

// NewLimiter returns a limiter with no limits set.
func NewLimiter() *Limiter {
	l := &Limiter{
		counted: map[string]time.Time{},
		orders:  map[group][]countedOrder{},
		refused: map[Refusal]uint64{},
	}
	l.limits.Store(&Limits{})
	return l
}

// Configure changes the limits and keeps the counts.
func (l *Limiter) Configure(limits Limits) { l.limits.Store(&limits) }

// CountOrder counts an order against the limits, or returns a [*LimitError] if a limit is reached. Repeated orders for
// a name within an hour count only once, unless the earlier order has failed.
func (l *Limiter) CountOrder(o Order, now time.Time) error {
	limits := l.limits.Load().applyingTo(o)
	l.mu.Lock()
	defer l.mu.Unlock()

	if now.Sub(l.lastPruned) >= hour {
		l.pruneAll(now)
	}
	if at, ok := l.counted[o.Name]; ok && now.Sub(at) < hour {
		return nil
	}

	for _, limit := range limits {
		orders := l.pruneGroup(group{limit.option, limit.subject}, now)
		if limit.maxOrders > 0 && len(orders) >= limit.maxOrders {
			// The orders are sorted by age. There is room for a new one when the blocking order has left the window.
			blocking := orders[len(orders)-limit.maxOrders]
			e := &LimitError{
				Namespace: o.Namespace,
				Limit:     limit.option,
				MaxOrders: limit.maxOrders,
				Until:     blocking.until,
			}
			l.refused[e.Refusal]++
			return e
		}
	}

	l.counted[o.Name] = now
	for _, limit := range limits {
		g := group{limit.option, limit.subject}
		l.orders[g] = append(l.orders[g], countedOrder{name: o.Name, until: now.Add(limit.window)})
	}
	return nil
}

// ReleaseFailedOrder records that an order produced no certificate, so the next order for the name counts again. The
// failed order no longer counts against the registered domain, because CAs count only issued certificates for that
// limit.
func (l *Limiter) ReleaseFailedOrder(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if _, ok := l.counted[name]; !ok {
		return
	}
	delete(l.counted, name)

	g := group{perRegisteredDomain, registeredDomain(name)}
	l.setOrders(g, slices.DeleteFunc(l.orders[g], func(o countedOrder) bool { return o.name == name }))
}

// pruneGroup removes the orders in g that have left their time window, and returns the rest. The caller must hold l.mu.
func (l *Limiter) pruneGroup(g group, now time.Time) []countedOrder {
	orders := l.orders[g]
	expired := 0
	for expired < len(orders) && !now.Before(orders[expired].until) {
		expired++
	}

	l.setOrders(g, orders[expired:])
	return orders[expired:]
}

// setOrders replaces the counted orders of g, and deletes the map entry if none are left. The caller must hold l.mu.
func (l *Limiter) setOrders(g group, orders []countedOrder) {
	if len(orders) == 0 {
		delete(l.orders, g)
	} else {
		l.orders[g] = orders
	}
}

// pruneAll drops all expired orders.
func (l *Limiter) pruneAll(now time.Time) {
	l.lastPruned = now
	maps.DeleteFunc(l.counted, func(_ string, at time.Time) bool { return now.Sub(at) >= hour })
	for g := range l.orders {
		l.pruneGroup(g, now)
	}
}

// Counts returns the orders of the last hour by namespace, and the total numbers of rejected orders.
func (l *Limiter) Counts(now time.Time) (inHour map[string]int, refused map[Refusal]uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.pruneAll(now)
	inHour = map[string]int{}
	for g, orders := range l.orders {
		if g.option == perNamespace {
			inHour[g.subject] = len(orders)
		}
	}
	return inHour, maps.Clone(l.refused)
}
