package reports

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

func TestFailuresNameRejectingUpstream(t *testing.T) {
	for status, want := range map[int]bool{401: true, 429: true, 499: false} {
		var out strings.Builder
		s := commands{&session.Session{Stdout: &out, Stderr: &out}}
		err := s.printFailures(traffic.Failures{Events: []tail.Event{{Status: status, Upstream: "shop:80"}}})
		if err != nil || strings.Contains(out.String(), "response from shop:80") != want {
			t.Errorf("printFailures for status %d = %q, %v, want the upstream named: %t", status, &out, err, want)
		}
	}
}

func TestFailuresNameTheNode(t *testing.T) {
	const released = "STATUS TOOK REQUEST NAMESPACE ROUTE CONSUMER CLIENT REASON"
	for name, tt := range map[string]struct {
		terminal, table bool
		node, header    string
	}{
		"terminal":           {true, true, "gw2", "TIME NODE " + released},
		"single node":        {true, true, "", "TIME " + released},
		"pipe":               {false, false, "gw2", "TIME " + released},
		"pipe with -o table": {false, true, "gw2", "TIME " + released + " NODE"},
	} {
		var out strings.Builder
		s := commands{&session.Session{Stdout: &out, Stderr: &out, StdoutIsTerminal: tt.terminal}}
		if tt.table {
			s.Flags.Output = session.FormatTable
		}
		err := s.printFailures(traffic.Failures{Events: []tail.Event{{Status: 500, NodeName: tt.node}}})
		if err != nil {
			t.Errorf("%s: printFailures failed after %q: %v", name, &out, err)
			continue
		}

		header, row, _ := strings.Cut(out.String(), "\n")
		if strings.Join(strings.Fields(header), " ") != tt.header+" ID" {
			t.Errorf("%s: the table's header is %q, want the columns %q and ID", name, header, tt.header)
		}
		if strings.Index(row, "gw2") != strings.Index(header, "NODE") {
			t.Errorf("%s: the table is\n%s\nwant gw2 under NODE, or neither", name, &out)
		}
	}
}
