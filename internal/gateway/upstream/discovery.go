package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// lookupInterval is the time between the starts of two lookups. Go's resolver does not report TTLs.
	lookupInterval = 5 * time.Second
	// minLookupInterval applies after a failed lookup or connection.
	minLookupInterval = time.Second
	lookupTimeout     = 10 * time.Second
	// goneAfter is how long DNS must say that a name does not exist before its addresses are dropped. A name may be
	// missing for a moment while its only server restarts.
	goneAfter = 10 * time.Second
)

// lookupKey is a name that services discover their upstreams by.
type lookupKey struct {
	srv     bool
	host    string
	port    string // of the URL; unused with srv
	servers string // DNS servers, separated by commas; empty for those of the system
}

// endpoint is an address from DNS.
type endpoint struct {
	address  netip.AddrPort
	priority int    // 0 for the best SRV records
	name     string // the name of its A or AAAA record

	confirmed time.Time // when a DNS response last had it
}

// sameEndpoints reports whether two lists differ at most in when they were confirmed.
func sameEndpoints(a, b []endpoint) bool {
	return slices.EqualFunc(a, b, func(a, b endpoint) bool {
		return a.address == b.address && a.priority == b.priority && a.name == b.name
	})
}

// lookupResult holds the last list of endpoints that was not empty, unless the name is gone, and the error of the last
// lookup, if any.
type lookupResult struct {
	endpoints []endpoint
	err       error
	expired   int // how many endpoints have been dropped because they are too old, or their name is gone

	missingSince time.Time // when DNS began to say that the name does not exist; zero if it does not say so
}

// afterEmptyLookup returns the result that follows r if a lookup finds nothing. isMissing says that DNS has responded,
// and does not know the name.
func (r *lookupResult) afterEmptyLookup(err error, isMissing bool) *lookupResult {
	next := &lookupResult{endpoints: r.endpoints, err: err, expired: r.expired}
	if !isMissing {
		return next
	}

	next.missingSince = cmp.Or(r.missingSince, time.Now())
	if time.Since(next.missingSince) >= goneAfter {
		next.expired += len(next.endpoints)
		next.endpoints = nil
	}
	return next
}

// lookup resolves one name periodically.
type lookup struct {
	key    lookupKey
	result atomic.Pointer[lookupResult]
	ready  chan struct{} // closed when services have the first result
	wake   chan struct{}
	stop   context.CancelFunc
}

// startLookup keeps the addresses of a name up to date, until the lookup is stopped.
func (ps *Pools) startLookup(key lookupKey) *lookup {
	ctx, stop := context.WithCancel(context.Background())
	l := &lookup{key: key, ready: make(chan struct{}), wake: make(chan struct{}, 1), stop: stop}
	l.result.Store(new(lookupResult))

	go func() {
		began := time.Now()
		l.refresh(ctx, ps)
		close(l.ready)

		for l.sleep(ctx, began) {
			began = time.Now()
			l.refresh(ctx, ps)
		}
	}()
	return l
}

// refreshSoon asks for an early lookup.
func (l *lookup) refreshSoon() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// sleep waits until the next lookup is due, and returns false if ctx ends. It counts from when the last one began, so
// that a slow lookup does not let the addresses age further.
func (l *lookup) sleep(ctx context.Context, began time.Time) bool {
	select {
	case <-time.After(minLookupInterval - time.Since(began)):
	case <-ctx.Done():
	}

	select {
	case <-time.After(lookupInterval - time.Since(began)):
	case <-l.wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// refresh looks the name up once, stores the result, and makes the services of ps use any new addresses. If it finds
// nothing, it keeps the earlier addresses unless the name is gone, and the next lookup comes early.
func (l *lookup) refresh(ctx context.Context, ps *Pools) {
	endpoints, isMissing, err := l.key.resolve(ctx, l.result.Load().endpoints)
	if ctx.Err() != nil {
		return
	}

	previous := l.result.Load()
	log := ps.log().With(zap.String("name", l.key.host))
	foundAny := len(endpoints) > 0
	result := &lookupResult{endpoints: endpoints, err: err}
	if !foundAny {
		result = previous.afterEmptyLookup(err, isMissing)
		endpoints = result.endpoints
		l.refreshSoon()
	}
	l.result.Store(result)
	ps.recordLookupEvents(l, previous)

	switch {
	case err != nil && previous.err == nil:
		log.Warn("service discovery failed", zap.Int("addresses_in_use", len(endpoints)), zap.Error(err))
	case err == nil && previous.err != nil:
		log.Info("service discovery works again")
	}

	changed := !sameEndpoints(endpoints, previous.endpoints)
	if changed {
		log.Info(
			"discovered addresses have changed",
			zap.Int("from", len(previous.endpoints)),
			zap.Int("to", len(endpoints)),
		)
	}
	if changed || (foundAny && previous.mayHaveExpired()) {
		ps.applyDiscoveredAddresses()
	}
}

// resolve asks the DNS servers in order, until one has the name, and returns the endpoints sorted by address. previous
// is the result of the last lookup. A list that is too long is cut, and returned with an error. isMissing reports that
// every server says that the name does not exist.
func (k lookupKey) resolve(ctx context.Context, previous []endpoint) (endpoints []endpoint, isMissing bool, err error) {
	isMissing = true
	for server := range strings.SplitSeq(k.servers, ",") {
		endpoints, err = k.query(ctx, resolverFor(server), previous)
		if len(endpoints) == 0 && isNotFound(err) {
			err = cmp.Or(k.findHiddenFailure(ctx, server), err)
		}

		err = withActualServer(err, server)
		isMissing = isMissing && len(endpoints) == 0 && isNotFound(err)
		if len(endpoints) > 0 {
			break
		}
	}

	endpoints = normalizeEndpoints(endpoints)
	if len(endpoints) > resource.MaxURLs {
		err = fmt.Errorf("%s has %d addresses, of which only %d are used", k.host, len(endpoints), resource.MaxURLs)
		endpoints = endpoints[:resource.MaxURLs]
	}
	return endpoints, isMissing, err
}

// findHiddenFailure repeats a lookup that has found no such host, and returns the error of any query that fails. One
// name takes several queries, for address families and search domains, and a resolver reports only one result.
func (k lookupKey) findHiddenFailure(ctx context.Context, server string) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	resolver := &net.Resolver{PreferGo: true, StrictErrors: true, Dial: resolverFor(server).Dial}

	records, err := k.records(ctx, resolver)
	if err != nil && !isNotFound(err) {
		return err
	}
	for _, record := range records {
		for _, network := range [...]string{"ip4", "ip6"} {
			if _, err = resolver.LookupNetIP(ctx, network, record.Target); err != nil && !isNotFound(err) {
				return err
			}
		}
	}
	return nil
}

func isNotFound(err error) bool {
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	return ok && dnsErr.IsNotFound
}

// normalizeEndpoints sorts endpoints by address, keeps each address once with its best priority, and shifts the
// priorities so that the best is 0. It works in place.
func normalizeEndpoints(endpoints []endpoint) []endpoint {
	slices.SortFunc(endpoints, func(a, b endpoint) int {
		return cmp.Or(a.address.Compare(b.address), a.priority-b.priority, cmp.Compare(a.name, b.name))
	})
	endpoints = slices.CompactFunc(endpoints, func(a, b endpoint) bool { return a.address == b.address })

	best := math.MaxInt
	for _, e := range endpoints {
		best = min(best, e.priority)
	}
	for i := range endpoints {
		endpoints[i].priority -= best
	}
	return endpoints
}

// query asks a resolver for the endpoints. previous is the result of the last lookup. If only some SRV targets can be
// resolved, it returns their endpoints together with an error.
func (k lookupKey) query(
	ctx context.Context, resolver *net.Resolver, previous []endpoint,
) (endpoints []endpoint, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	records, err := k.records(ctx, resolver) // an error may come with the valid records
	anyResolved := false
	for _, record := range records {
		ips, recordErr := resolver.LookupNetIP(ctx, "ip", record.Target)
		endpoints = appendEndpoints(endpoints, record, ips, time.Now())
		anyResolved = anyResolved || len(ips) > 0

		// Earlier addresses may fill gaps in the answer, but only if at least one record resolves. With SRV, that may
		// be a later record, so they are collected now, and dropped after the loop if none has resolved.
		if anyResolved || k.srv {
			retained, lookupErr := recheckMissingFamilies(ctx, resolver, record, ips, previous)
			endpoints = append(endpoints, retained...)
			recordErr = cmp.Or(recordErr, lookupErr)
		}
		if ctx.Err() != nil {
			return nil, cmp.Or(recordErr, ctx.Err())
		}

		err = cmp.Or(err, recordErr)
	}

	if !anyResolved {
		endpoints = nil
		err = cmp.Or(err, fmt.Errorf("%s has no records", k.host))
	}
	return endpoints, err
}

// records looks up the SRV records of the name. Without SRV, the host and port of the URL stand in for the only record.
func (k lookupKey) records(ctx context.Context, resolver *net.Resolver) ([]*net.SRV, error) {
	if k.srv {
		_, records, err := resolver.LookupSRV(ctx, "", "", k.host)
		return records, err
	}
	port, _ := strconv.ParseUint(k.port, 10, 16) // it was validated with the URL
	return []*net.SRV{{Target: k.host, Port: uint16(port)}}, nil
}

// appendEndpoints appends an endpoint for each IP address of a record's target.
func appendEndpoints(endpoints []endpoint, record *net.SRV, ips []netip.Addr, confirmed time.Time) []endpoint {
	for _, ip := range ips {
		endpoints = append(endpoints, endpoint{
			address:   netip.AddrPortFrom(ip.Unmap(), record.Port),
			priority:  int(record.Priority),
			name:      record.Target,
			confirmed: confirmed,
		})
	}
	return endpoints
}

// recheckMissingFamilies queries each IP family (IPv4 or IPv6) in which the target of a record has addresses in
// previous, but none in ips. It returns the endpoints found, or the earlier ones and the error if the query fails. This
// is needed because the resolver hides a failed query for one family if the other has records.
func recheckMissingFamilies(
	ctx context.Context, resolver *net.Resolver, record *net.SRV, ips []netip.Addr, previous []endpoint,
) (retained []endpoint, err error) {
	for _, network := range [...]string{"ip4", "ip6"} {
		inFamily := func(ip netip.Addr) bool { return ip.Unmap().Is4() == (network == "ip4") }
		var earlier []endpoint
		for _, e := range previous {
			if e.name == record.Target && inFamily(e.address.Addr()) {
				earlier = appendEndpoints(earlier, record, []netip.Addr{e.address.Addr()}, e.confirmed)
			}
		}
		if earlier == nil || slices.ContainsFunc(ips, inFamily) {
			continue
		}

		current, lookupErr := resolver.LookupNetIP(ctx, network, record.Target)
		if dnsErr, ok := errors.AsType[*net.DNSError](lookupErr); ok && !dnsErr.IsNotFound {
			retained = append(retained, earlier...)
			err = lookupErr
			continue
		}
		retained = appendEndpoints(retained, record, current, time.Now())
	}
	return retained, err
}

// resolverFor returns a resolver that asks server: an IP address with an optional port, or "" for the system's.
func resolverFor(server string) *net.Resolver {
	if server == "" {
		return net.DefaultResolver
	}
	if ip, err := netip.ParseAddr(server); err == nil {
		server = netip.AddrPortFrom(ip, 53).String()
	}
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	}}
}

// withActualServer corrects a DNS error, which always names the system's server, even if another was asked.
func withActualServer(err error, server string) error {
	dns, ok := errors.AsType[*net.DNSError](err)
	if !ok || server == "" {
		return err
	}
	corrected := *dns
	corrected.Server = server
	return &corrected
}
