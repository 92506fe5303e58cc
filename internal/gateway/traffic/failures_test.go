package traffic

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

func anyEvent(*tail.Event) bool { return true }

func TestFloodsKeepOtherFailures(t *testing.T) {
	for name, flood := range map[string]func(i int) tail.Event{
		"404s": func(i int) tail.Event { return tail.Event{Status: 404, Path: fmt.Sprint(i)} },
		"429s of one consumer": func(int) tail.Event {
			return tail.Event{Status: 429, Route: "r", Consumer: "globex"}
		},
		"502s of one route": func(int) tail.Event { return tail.Event{Status: 502, Route: "down"} },
		"429s of different users": func(i int) tail.Event {
			return tail.Event{Status: 429, Route: "r", User: fmt.Sprint(i)}
		},
	} {
		var log failureLog
		for i := range 300 {
			log.add(&tail.Event{Status: 500, Route: "rare", Module: "kept"})
			if i < 20 && !strings.Contains(name, "different") {
				log.add(&tail.Event{Status: 429, Route: "r", Consumer: "ada", Module: "kept"})
			}
		}

		want := len(log.list(anyEvent))
		for i := range 5000 {
			e := flood(i)
			e.Time = unixTime(epoch + int64(i))
			log.add(&e)
		}

		events, kept := log.list(anyEvent), log.list(func(e *tail.Event) bool { return e.Module == "kept" })
		if len(events) != MaxFailures {
			t.Errorf("%s: the log has %d failures after the flood, want %d", name, len(events), MaxFailures)
			continue
		}
		if len(kept) != want {
			t.Errorf("%s: %d earlier failures survived the flood, want all %d", name, len(kept), want)
		}
		if got := events[len(events)-1].Time; got != unixTime(epoch+4999) {
			t.Errorf("%s: the last failure is from %v, want the flood's end, %v", name, got, unixTime(epoch+4999))
		}
	}
}

// The log stays full, always has the newest failure, and has the newest ten of each group without gaps.
func TestFailureLogInvariants(t *testing.T) {
	random := seedtest.Rand(1, 0)
	var log failureLog
	counts := map[string]int{}
	for i := range 20_000 {
		e := tail.Event{
			Time:   unixTime(int64(i)),
			Status: []int{404, 500, 200}[random.IntN(1+i/3000%3)],
			Route:  fmt.Sprint(random.IntN(1 << (i / 1000 % 12))),
		}

		key := fmt.Sprint(e.Status, " ", e.Route)
		counts[key]++
		e.Path = fmt.Sprint(counts[key])
		log.add(&e)
		if i%499 != 0 {
			continue
		}

		events, seen := log.list(anyEvent), map[string]int{}
		if len(events) != min(i+1, MaxFailures) || events[len(events)-1].Time != e.Time {
			t.Fatalf("after %d: %d failures", i, len(events))
		}
		for j := range slices.Backward(events) {
			key := fmt.Sprint(events[j].Status, " ", events[j].Route)
			if want := fmt.Sprint(counts[key] - seen[key]); seen[key] < floodSize-floodSamples &&
				events[j].Path != want {
				t.Fatalf("after %d: number %s of %s, want %s", i, events[j].Path, key, want)
			}
			seen[key]++
		}
		if len(log.groups) != len(seen) {
			t.Fatalf("after %d: %d groups, want %d", i, len(log.groups), len(seen))
		}
	}
}

// Two failures a second for an hour, after a day of occasional ones or none.
func TestFloodKeepsItsStart(t *testing.T) {
	for _, earlier := range []int64{0, 100} {
		var log failureLog
		for i := range earlier {
			log.add(&tail.Event{Status: 500, Time: unixTime(epoch - (earlier-i)*800)})
		}

		for i := range int64(7200) {
			log.add(&tail.Event{Status: 500, Time: unixTime(epoch + i/2)})
		}
		events := log.list(func(e *tail.Event) bool { return e.Time.Unix() >= epoch })
		if first := events[0].Time.Unix() - epoch; first != 0 {
			t.Errorf("after %d earlier failures: the first record is of second %d", earlier, first)
		}

		for i := 1; i < len(events); i++ {
			if gap := events[i].Time.Sub(events[i-1].Time); gap.Minutes() > 15 {
				t.Errorf("after %d earlier failures: no record for %v", earlier, gap)
			}
		}
	}
}

func TestRedact(t *testing.T) {
	header := http.Header{"Authorization": {"Bearer s3cret-token"}}
	for reason, want := range map[string]string{
		`Get "https://ada:s3cret@a.test/p?key=s3cret": EOF`:    `Get "https://a.test/p": EOF`,
		`https://a.test/p?key=s3cret responded with 500`:       `https://a.test/p?… responded with 500`,
		`malformed HTTP response "s3cret \" s3cret" from a`:    `malformed HTTP response "…" from a`,
		`unterminated "s3cret`:                                 `unterminated "…"`,
		`the client's upload has stalled, the route's too`:     `the client's upload has stalled, the route's too`,
		`invalid character 's3cret' after the client's object`: `invalid character '…' after the client's object`,
		`no such key: s3cret value`:                            `no such key: …`,
		`bad token s3cret-token`:                               `bad token …`,
		`the limit of 1 requests`:                              `the limit of 1 requests`,
		`body.s3cret is not a property`:                        `body.… is not a property`,
		`cookies["s3cret \" is required"][0] must be a string`: `cookies.… must be a string`,
		`body must match: (1) a"b, body["s3cret"].x is bad`:    `body must match: (1) a"…"`,
		`body must match: (1) body.s3cret is bad; (2) body.b`:  `body must match: (1) body.… is bad; (2) body.…`,
		`query.page is required`:                               `query.page is required`,
		`body.s3cret[1].id is required`:                        `body.….id is required`,
		`headers.content-type must be JSON`:                    `headers.content-type must be JSON`,
		`lookup query.a.test: no such host`:                    `lookup query.a.test: no such host`,
		`long ` + strings.Repeat("s3cret", 1000):               `long …`,
	} {
		if got := Redact(reason, "page=1&key=s3cret+value&%zz", header); got != want {
			t.Errorf("%.80s: got %s, want %s", reason, got, want)
		}
	}
}
