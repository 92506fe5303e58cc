package reports

import (
	"strings"
	"testing"
)

func TestNarrowUsageTable(t *testing.T) {
	const report = `{"data": [
		{"consumer": "ada", "plan": "gold", "quota": "api", "window": "month", "count": "requests", "limit": 9, "used": 3},
		{"consumer": "bob", "quota": "api", "window": "month", "count": "requests", "limit": 1, "used": 0}
	]}`

	var out strings.Builder
	if err := printNarrowUsageTable(&out, strings.NewReader(report)); err != nil {
		t.Fatal(err)
	}

	got := strings.Join(strings.Fields(out.String()), " ")
	want := "CONSUMER PLAN QUOTA WINDOW START END COUNT LIMIT USED " +
		"ada gold api month 0001-01-01 0001-01-01 requests 9 3 " +
		"bob - api month 0001-01-01 0001-01-01 requests 1 0"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
