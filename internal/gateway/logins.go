package gateway

import (
	"iter"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// loginsByHost has the logins of a namespace, by the hosts to which browsers send their cookies and passwords.
type loginsByHost struct {
	lists map[router.HostKey][]policyinfo.Login
	added map[loginOnHost]bool
}

type loginOnHost struct {
	login policyinfo.Login
	host  router.HostKey
}

// add records the logins of a route with the given hosts.
func (l *loginsByHost) add(logins []policyinfo.Login, hosts []router.HostKey) {
	for _, login := range logins {
		for _, host := range hosts {
			l.addOnHost(login, host)
		}
		if domain := router.HostKey(login.CookieDomain); domain != "" {
			l.addOnHost(login, domain)
			l.addOnHost(login, "."+domain)
		}
	}
}

func (l *loginsByHost) addOnHost(login policyinfo.Login, host router.HostKey) {
	if l.lists == nil {
		l.lists = map[router.HostKey][]policyinfo.Login{}
		l.added = map[loginOnHost]bool{}
	}
	if key := (loginOnHost{login, host}); !l.added[key] {
		l.added[key] = true
		l.lists[host] = append(l.lists[host], login)
	}
}

// HasLogins reports whether a step of the request's namespace has a [policyinfo.Login].
func (m *Match) HasLogins() bool {
	return m.namespace != nil && m.namespace.identity.logins.lists != nil
}

// Logins yields the logins of all routes of the namespace whose credentials a browser may send to a host, which is the
// value of a Host header. [Match.HasLogins] must be true.
func (m *Match) Logins(host string) iter.Seq[policyinfo.Login] {
	return func(yield func(policyinfo.Login) bool) {
		m.namespace.identity.logins.each(resource.CanonicalHost(host), yield)
	}
}

func (l *loginsByHost) each(host string, yield func(policyinfo.Login) bool) {
	// The keys are the whole host, each suffix that begins with a dot, and the empty suffix, which is router.AnyHost.
	for i := max(0, len(host)-resource.MaxHost); i <= len(host); i++ { // no key is longer
		if i > 0 && i < len(host) && host[i] != '.' {
			continue
		}
		for _, login := range l.lists[router.HostKey(host[i:])] {
			if !yield(login) {
				return
			}
		}
	}
}
