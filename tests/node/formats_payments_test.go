package node

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// formatPartnerKey is the key of the consumer in testdata/formats/payments.yaml.
const formatPartnerKey = "fixture-key-of-the-partner"

// formatPartnerCalls is the number of that consumer's requests in the saved counts. The journal has one more.
const formatPartnerCalls = 3

// checkPayments checks that what payments.yaml lists takes effect. The options close_on_expiry, guard and
// skip_gateway_errors are only compared with answers.json.
func (s *stored) checkPayments() {
	token := strings.TrimPrefix(s.bearer("guest"), "Bearer ")
	s.get("/payments/events", http.StatusUnauthorized)
	s.get("/payments/events?token="+token, http.StatusOK)

	s.get("/payments/retired", http.StatusGone)
	s.checkEqual("the status of a payment without a key", http.StatusBadRequest, s.pay("", "10 EUR").Status)

	// Another spelling of a path does not avoid a step that is no guard.
	s.get("/strict/other?page=one", http.StatusOK)
	s.get("/strict/Search?page=one", http.StatusBadRequest)

	s.checkContains(s.get("/digits", http.StatusOK), `{"matches":true}`)
}

// pay sends a payment with an idempotency key, or without one if key is empty.
func (s *stored) pay(key, amount string) *harness.Answer {
	s.t.Helper()
	header := http.Header{"X-Api-Key": {formatPartnerKey}}
	if key != "" {
		header.Set("Idempotency-Key", key)
	}

	got, err := harness.Do(s.t.Context(), harness.Request{
		Method: http.MethodPost,
		URL:    s.Site + "/payments/pay",
		Header: header,
		Body:   strings.NewReader(amount),
	})
	s.must(err)
	return got
}

// formatBank is an upstream whose response depends on the idempotency key.
func formatBank(w http.ResponseWriter, r *http.Request) {
	switch r.Header.Get("Idempotency-Key") {
	case "paid":
		w.Header().Set("Location", "/receipts/1")
		w.Header().Set("Trailer", "X-Balance")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, "the receipt")
		w.Header().Set("X-Balance", "90 EUR")

	case "large":
		w.WriteHeader(http.StatusAccepted)
		_, _ = w.Write(make([]byte, 1<<20))

	case "lost":
		panic(http.ErrAbortHandler)
	}
}

// sendPayments stores one outcome of each kind. The service then loses its upstream again, so that only the store can
// respond to a repetition.
func (s *stored) sendPayments(cli string) {
	bank := httptest.NewServer(http.HandlerFunc(formatBank))
	defer bank.Close()

	s.run(cli, "service", "set", "bank", "-n", "payments", "urls="+bank.URL)
	for _, key := range []string{"paid", "large", "lost"} {
		s.pay(key, "10 EUR")
	}
	s.run(cli, "service", "set", "bank", "-n", "payments", "urls=unix:/nonexistent/fixture.sock")
}

// checkOutcomes repeats the requests of sendPayments.
func (s *stored) checkOutcomes() {
	paid := s.pay("paid", "10 EUR")
	s.checkEqual("the status of the repeated payment", http.StatusCreated, paid.Status)
	s.checkEqual("its header Location", "/receipts/1", paid.Header.Get("Location"))
	s.checkEqual("its body", "the receipt", paid.Body)
	s.checkEqual("its trailer", "90 EUR", paid.Trailer.Get("X-Balance"))

	s.checkEqual("the status for another amount", http.StatusUnprocessableEntity, s.pay("paid", "20 EUR").Status)

	large := s.pay("large", "10 EUR")
	s.checkEqual("the status of the payment with a large response", http.StatusAccepted, large.Status)
	s.checkContains(large.Body, "too large to be stored")

	s.checkContains(s.pay("lost", "10 EUR").Body, "is unknown")
}

// callUnlimited sends a request that only the consumer's plan lets through, because the quota is one request.
func (s *stored) callUnlimited() {
	s.t.Helper()
	s.get("/payments/unlimited", http.StatusOK, "X-API-Key", formatPartnerKey)
}

// checkUnlimitedUsage checks the bill of the consumer with the unlimited plan.
func (s *stored) checkUnlimitedUsage(want int) {
	type row struct {
		Quota     string
		Unlimited bool
		Used      int
	}

	var rows []row
	s.getAdminData("/api/v1/usage?namespace=payments", &rows)
	s.checkEqual("the usage of the unlimited plan", []row{{Quota: "calls", Unlimited: true, Used: want}}, rows)
}

// saveJournal starts the stopped node, has it count a request, and kills it. It copies the journal of that count to
// the fixture in dir. A node that stops in order leaves no journal.
func (s *stored) saveJournal(dir string) {
	s.start()
	s.callUnlimited()

	var journal string
	s.must(harness.Await(func() error {
		paths, _ := filepath.Glob(filepath.Join(s.dir(), "dgate", "rate-limits.journal-*")) // the pattern is valid
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil && info.Size() > 0 {
				journal = path
				return nil
			}
		}
		return os.ErrNotExist
	}))

	s.must(s.Kill())
	s.run("cp", journal, filepath.Join(dir, "journal"))
}

// addJournal puts the journal of the fixture in dir beside the saved counts.
func (s *stored) addJournal(dir string) {
	s.run("cp", filepath.Join(dir, "journal"), filepath.Join(s.dir(), "dgate", "rate-limits.journal-1"))
}
