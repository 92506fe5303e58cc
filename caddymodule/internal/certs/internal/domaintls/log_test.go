package domaintls_test

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/certs/internal/domaintls"
)

// When there are too many records, new ones take the place of others, and failures are kept if they can.
func TestLogEvicts(t *testing.T) {
	t.Parallel()
	l, now := domaintls.NewLog(), time.Now()
	l.RecordFailure("failed", now, domaintls.Failure{Problem: "no", Version: 1})
	for i := range 150_000 {
		l.RecordSuccess(fmt.Sprintf("n%d", i))
	}

	if _, waits := l.InBackoff("failed", now, 1, ""); !waits {
		t.Error("the failure is forgotten")
	}
	if n := len(l.All()); n > 1<<17 {
		t.Errorf("there are %d records", n)
	}
	if _, ok := l.Get("n149999"); !ok {
		t.Error("the newest is missing")
	}
}

// Failures are retried ever more slowly: no more than five validations at once and one each twelve
// minutes, if each attempt makes two.
func TestLogRetries(t *testing.T) {
	t.Parallel()
	l, now, budget := domaintls.NewLog(), time.Now(), 5.0
	for i := range 12 {
		budget -= 2
		if budget < 0 {
			t.Errorf("attempt %d makes too many validations", i)
		}

		r := l.RecordFailure("a", now, domaintls.Failure{Problem: "no", ProblemType: "dns", Version: 1})
		if _, waits := l.InBackoff("a", r.RetryAt.Add(-time.Second), 1, ""); !waits {
			t.Errorf("attempt %d: InBackoff a second before the retry at %v = false, want true", i, r.RetryAt)
		}
		if !r.RetryAt.After(now) || r.RetryAt.Sub(now) > 6*time.Hour {
			t.Errorf("attempt %d is retried after %v, want a positive delay of at most 6h", i, r.RetryAt.Sub(now))
		}
		if _, waits := l.InBackoff("a", now, 2, ""); waits {
			t.Errorf("attempt %d: InBackoff after a change of the domain = true, want false", i)
		}

		budget = min(5, budget+r.RetryAt.Sub(now).Minutes()/12)
		now = r.RetryAt
	}
}

// A failure ends when another certificate is there, and not when it is that from before.
func TestNewCertificateEndsFailure(t *testing.T) {
	t.Parallel()
	now := time.Now()
	before, after := &x509.Certificate{NotAfter: now}, &x509.Certificate{NotAfter: now.Add(time.Hour)}
	l := domaintls.NewLog()
	l.RecordCertificate("a", before)
	l.RecordFailure("a", now, domaintls.Failure{Problem: "no", ProblemType: "dns", Version: 1})
	l.RecordCertificate("a", &x509.Certificate{NotAfter: now}) // read again
	if r, _ := l.Get("a"); r.FailedAt.IsZero() {
		t.Error("reading the old certificate again cleared the failure, want it kept")
	}

	l.RecordCertificate("a", after)
	r, _ := l.Get("a")
	if !r.FailedAt.IsZero() {
		t.Errorf("FailedAt after a new certificate = %v, want zero", r.FailedAt)
	}
	if !r.RetryAt.IsZero() {
		t.Errorf("RetryAt after a new certificate = %v, want zero", r.RetryAt)
	}
	if r.Leaf != after {
		t.Errorf("the record after a new certificate is %+v, want that certificate as its Leaf", r)
	}
}

// What other nodes have noted counts if it is later, and what no issuer has said is forgotten with the
// configuration.
func TestLogMergesLaterFailuresAndEndsLocalOnes(t *testing.T) {
	t.Parallel()
	now := time.Now()
	l := domaintls.NewLog()
	l.MergeFailure("a", domaintls.Record{
		FailedAt:    now,
		RetryAt:     now.Add(time.Hour),
		Problem:     "later",
		ProblemType: "dns",
		Version:     1,
	})

	l.MergeFailure("a", domaintls.Record{
		FailedAt: now.Add(-time.Hour), Problem: "earlier", Version: 1,
	})
	l.RecordLocalRefusal("limited", now, "too many", now.Add(time.Hour), 1)
	l.RecordFailure("local", now, domaintls.Failure{Problem: "cannot connect", Version: 1})
	l.EndLocalBackoffs()
	if r, waits := l.InBackoff("a", now, 1, ""); !waits || r.Problem != "later" {
		t.Errorf("InBackoff after merging two failures = %+v, %t, want the later failure and true", r, waits)
	}

	for _, name := range []string{"limited", "local"} {
		if r, waits := l.InBackoff(name, now, 1, ""); waits || !r.FailedAt.IsZero() {
			t.Errorf("InBackoff(%q) after EndLocalBackoffs = %+v, %t, want no failure and false", name, r, waits)
		}
	}
}
