package clientcert

import (
	"crypto/x509"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

//nolint:dupword // a client's name stands once for each of its attempts
func TestLockouts(t *testing.T) {
	// A step is the name of a client, "wait", or a change of the domain.
	for name, tt := range map[string]struct{ steps, want string }{
		"the CA is replaced":        {"ada bob replace ada ada ada wait", "unknown_ca"},
		"a partner moves too early": {"ada moved moved moved wait", "unknown_ca"},
		"one of two moves early":    {"ada bob moved moved moved wait", ""},
		"all are revoked":           {"ada bob revoke-all ada bob ada wait", "revoked"},
		"one of two is revoked":     {"ada bob revoke-ada ada ada ada wait", ""},
		"another is admitted":       {"ada moved moved moved wait bob", ""},
		"only just begun":           {"ada replace ada ada ada", ""},
		"a single refusal":          {"ada replace ada wait", ""},
		"nobody was admitted":       {"replace ada ada ada wait", ""},
		"strangers":                 {"ada eve eve eve wait", ""},
		"no certificates":           {"ada none none none wait", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				refusals := playSteps(t, tt.steps)

				got := ""
				for _, lockout := range refusals.TakeLockouts() {
					got += lockout.Reason
				}
				if got != tt.want {
					t.Errorf("got a lockout with the reason %q, want %q", got, tt.want)
				}
				if again := refusals.TakeLockouts(); again != nil {
					t.Errorf("without another refusal: got %v, want no lockout", again)
				}
			})
		})
	}
}

func playSteps(t *testing.T, steps string) *Refusals {
	ca, next := newRoot(t, "ca"), newRoot(t, "next")
	chains := map[string][]*x509.Certificate{
		"ada":   {ca.issue("ada", 7).cert},
		"bob":   {ca.issue("bob", 8).cert},
		"moved": {next.issue("ada", 7).cert},
		"eve":   {newRoot(t, "eve").cert},
	}
	changes := map[string]*resource.Domain{
		"replace":    {ClientCA: next.pem()},
		"revoke-ada": {ClientCA: ca.pem(), ClientCRL: ca.listOn(1, nil, 7)},
		"revoke-all": {ClientCA: ca.pem(), ClientCRL: ca.listOn(1, nil, 7, 8)},
	}

	var refusals Refusals
	domain := &resource.Domain{ClientCA: ca.pem()}
	for step := range strings.FieldsSeq(steps) {
		switch {
		case step == "wait":
			time.Sleep(minLockoutDuration)
		case changes[step] != nil:
			domain = changes[step]
		default:
			client, err := admit(domain, chains[step])
			refusals.Record(err)
			if client != nil {
				refusals.RecordAdmission(domain.Key(), client)
			}
		}
	}
	return &refusals
}
