// Package steporder decides in which order the steps of a route run. The routing table and the checks of a change both
// ask it, so that they agree.
//
// The listed order is that of the namespace, the route, the share of a split, and the service. It would run a route's
// modules and conditions before the login of its service, where they see no user and act for anyone. So the route's
// list is cut at the first step that needs the login, and its rest runs right after that login:
//
//	route:   cors, module, ip, cache
//	service: headers, key-auth, rate-limit
//	order:   cors, ip, headers, key-auth, module, cache, rate-limit
//
// The steps that protect a login, or are meant for everyone, stay before it. Those of the namespace never wait, and
// those of the service keep their order, except that a rewrite of the path stays behind the route's steps. The steps of
// a share are like the service's to the route, and like the route's to the service.
package steporder

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// Order has, for each position at which a step runs, that step's index in the listed order. It is nil if the steps run
// as they are listed.
type Order []int

// Of returns the order of a route's steps. Each list may be empty.
func Of(namespace, route, share, service []resource.Step) Order {
	if len(route)+len(share) == 0 || len(share)+len(service) == 0 {
		return nil
	}

	var all []*step
	describe := func(list []resource.Step) []*step {
		start := len(all)
		for _, s := range list {
			all = append(all, &step{Step: s, traits: s.Traits(), listedAt: len(all)})
		}
		return all[start:]
	}
	first := describe(namespace)
	rest := describe(route)
	rest = join(first, rest, describe(share))
	rest = join(first, rest, describe(service))

	order := make(Order, 0, len(all))
	for _, s := range slices.Concat(first, rest) {
		order = append(order, s.listedAt)
	}
	if slices.IsSorted(order) {
		return nil
	}
	return order
}

// ListedAt returns the index in the listed order of the step at a position. Positions outside the order map to
// themselves.
func (o Order) ListedAt(position int) int {
	if position < 0 || position >= len(o) {
		return position
	}
	return o[position]
}

// Apply rearranges items, which has an element for each step in the listed order.
func Apply[T any](o Order, items []T) {
	listed := slices.Clone(items[:len(o)])
	for position, index := range o {
		items[position] = listed[index]
	}
}

type step struct {
	resource.Step
	traits   policyinfo.Traits
	listedAt int
}

// join returns the steps of early and late, in which those of early that must wait follow the last login of late.
func join(namespace, early, late []*step) []*step {
	afterLogin := 0
	for i, s := range late {
		if s.isLogin() {
			afterLogin = i + 1
		}
	}
	if afterLogin == 0 {
		return slices.Concat(early, late)
	}

	var ahead, waiting []*step
	for _, s := range early {
		var waits bool
		if waiting == nil {
			waits = s.needsLogin(slices.Concat(namespace, ahead), late[:afterLogin])
		} else {
			waits = !s.mayOvertake(waiting) // it may depend on what the waiting steps do
		}

		if waits {
			waiting = append(waiting, s)
		} else {
			ahead = append(ahead, s)
		}
	}

	logins, rewrites, ok := separateRewrites(late[:afterLogin])
	if waiting == nil || !ok {
		return slices.Concat(early, late)
	}
	return slices.Concat(ahead, logins, waiting, rewrites, late[afterLogin:])
}

// separateRewrites takes the steps that rewrite the path out of those up to a login. The route's steps are written for
// the path before that, so a rewrite would lead requests past their conditions. ok is false if the rewrites cannot run
// later, because a step after them may decide by the new path. A condition is no obstacle: the chain evaluates it
// again.
func separateRewrites(steps []*step) (rest, rewrites []*step, ok bool) {
	for _, s := range steps {
		t := &s.traits
		ignoresPath := t.CanRunOnCopy || t.NeverRejects || t.IsLimit
		switch {
		case t.RewritesPath && !s.Public && !s.isLogin():
			rewrites = append(rewrites, s)
		case rewrites != nil && !ignoresPath:
			return nil, nil, false
		default:
			rest = append(rest, s)
		}
	}
	return rest, rewrites, true
}

// isLogin reports whether the step authenticates clients. A module or a caddy step that is declared as a guard may.
func (s *step) isLogin() bool {
	return s.traits.IdentifiesClients || (s.Guard && s.traits.Guard == policyinfo.UnknownGuard)
}

// identifiesEveryone reports whether each request that passes the step has a user.
func (s *step) identifiesEveryone() bool {
	return s.traits.IdentifiesClients && s.traits.AdmitsAsGuard && s.When == ""
}

// needsLogin reports whether the step has to wait for the logins among later. passed are the steps before it.
func (s *step) needsLogin(passed, later []*step) bool {
	isNewLogin := func(login *step) bool {
		isSame := func(other *step) bool { return other.Digest() == login.Digest() }
		return login.isLogin() && !slices.ContainsFunc(passed, isSame)
	}
	if !slices.ContainsFunc(later, isNewLogin) {
		return false
	}
	if s.Module != "" && !s.isForEveryone() {
		return true
	}

	// After a login of the route or the namespace, the step means that login's user, whom another would replace.
	return s.readsUser() && !slices.ContainsFunc(passed, (*step).identifiesEveryone)
}

// readsUser reports whether the step's condition or options read the user. The options of a limit do not count, because
// it waits for the login by itself, and limits the failed ones until then.
func (s *step) readsUser() bool {
	if when.Reads(s.When).IsKnownToRead(policyinfo.User) {
		return true
	}
	optionsReadUser := s.traits.NeedsIdentity || s.traits.PlaceholderReads.IsKnownToRead(policyinfo.User)
	return optionsReadUser && !s.traits.IsLimit && !s.isForEveryone()
}

// isForEveryone reports whether the step is meant to run also for the clients whom a later login rejects.
func (s *step) isForEveryone() bool {
	isHealthCheck := s.traits.ServesOnlyConstantText && s.traits.NeverRewritesRequest
	return s.Public || s.ServesRefused || isHealthCheck
}

// mayOvertake reports whether the step runs before the login, although it is listed after steps that wait.
func (s *step) mayOvertake(waiting []*step) bool {
	condition := when.Reads(s.When)
	// A waiting module may set a header for the condition, so only these parts count as known in advance.
	isDecided := condition.ReadsOnly(policyinfo.URL | policyinfo.Client | policyinfo.Connection)

	switch {
	case condition.IsKnownToRead(policyinfo.User):
		return false
	case s.traits.AnswersPreflights: // a preflight has no credentials
		return true
	case s.traits.ChecksAddress:
		return isDecided
	case s.limitsByAddress():
		// After a login, a limit without a key counts users.
		identifies := func(other *step) bool { return other.traits.IdentifiesClients }
		hasAddressKey := s.traits.PlaceholderReads.IsKnownToRead(policyinfo.Client)
		return isDecided && (hasAddressKey || !slices.ContainsFunc(waiting, identifies))
	default:
		// A public step is exempt only from the guards that are listed after it.
		isGuard := func(other *step) bool { return other.traits.AdmitsAsGuard }
		return s.isForEveryone() && !slices.ContainsFunc(waiting, isGuard)
	}
}

// limitsByAddress reports whether the step is a limit on requests that needs neither the user nor a part of the
// request that a module may set.
func (s *step) limitsByAddress() bool {
	t := &s.traits
	hasKnownKey := t.PlaceholderReads.ReadsOnly(policyinfo.URL | policyinfo.Client)
	return t.IsLimit && hasKnownKey && !t.NeedsIdentity && !t.NeedsUsage
}
