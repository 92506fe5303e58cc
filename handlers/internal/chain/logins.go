package chain

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The cookies and passwords of all the namespace's logins are taken out of a request as soon as no further step can
// need them, so that they reach no mirror, module or upstream.

// findLastLoginSteps sets c.cookiesNeededUntil and c.passwordsNeededUntil.
func (c *compiled) findLastLoginSteps(chain *gateway.Chain) {
	for _, st := range c.steps {
		if st.traits.Login.Cookie != "" {
			c.cookiesNeededUntil = st.nextPosition
		}
		if st.mayCheckPassword(chain.Steps[st.index]) {
			c.passwordsNeededUntil = st.nextPosition
		}
	}
}

// mayCheckPassword reports whether a step may need a Basic login to admit a request.
func (st *step) mayCheckPassword(source resource.Step) bool {
	switch t := &st.traits; {
	case t.MayCheckPasswords, t.Login.Htpasswd != "":
		return true
	case slices.Contains([]string{"jwt", "key-auth", "oidc"}, source.Policy), t.ChecksAddress:
		return false
	default: // a module or a plugin that authenticates clients, or is a guard
		return t.IdentifiesClients || t.AdmitsAsGuard
	}
}

// withholdLoginsAt withholds the credentials that no step needs from a position on, unless none needed them before.
func (run *run) withholdLoginsAt(position int, r *http.Request) {
	if position == run.cookiesNeededUntil {
		request.WithholdLoginCookies(&run.chain.Match, r)
	}
	if position == run.passwordsNeededUntil {
		request.WithholdPasswords(&run.chain.Match, r, run.clientAuthorization, run.set.UserLists)
	}
}

// resumeLogins prepares the logins of a request that enters the chain at a position, after a hook has chosen another
// service. previous is its run through the earlier chain.
func (run *run) resumeLogins(previous *run, position int, r *http.Request) {
	run.clientAuthorization = previous.clientAuthorization
	if position > run.cookiesNeededUntil {
		request.WithholdLoginCookies(&run.chain.Match, r)
	}

	if position >= run.passwordsNeededUntil {
		request.WithholdPasswords(&run.chain.Match, r, run.clientAuthorization, run.set.UserLists)
	} else if restored := request.StateOf(r).RestorePasswords(r); restored != nil {
		run.clientAuthorization = restored
	}
}

// WithholdLogins withholds the credentials of all logins from a request that has no further steps to pass. sent has the
// client's values of Authorization.
func (s *Set) WithholdLogins(m *gateway.Match, r *http.Request, sent []string) {
	request.WithholdLoginCookies(m, r)
	request.WithholdPasswords(m, r, sent, s.UserLists)
}
