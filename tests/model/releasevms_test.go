package model

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"
	"time"
)

const (
	fewVMs      = 2
	mostStreams = 2*fewVMs + 1

	// neverDue is a timer that ends no response, and so frees no VM.
	neverDue = time.Hour
)

// playVMs records, for each way of using hooks, how many open responses fit into a small limit vms, and how they end.
func playVMs(t *testing.T, b build) transcript {
	return playInEachForm(t, b, fillVMs, fmt.Sprint("vms ", fewVMs))
}

func fillVMs(t *testing.T, g *streamGateway) transcript {
	results := transcript{}

	// The routes take turns, because all together have a limit too.
	for _, module := range g.modules {
		responses := g.openUntilRefused(t, module)
		g.endResponses()

		var lines strings.Builder
		for i, response := range responses {
			fmt.Fprintf(&lines, "response %d: %s\n", i+1, readOutcome(response))
		}
		results[path.Join("vms", module, g.form)] = lines.String()
	}

	return results
}

// openUntilRefused opens up to mostStreams responses, one after the other. Only the last can have the status 503.
func (g *streamGateway) openUntilRefused(t *testing.T, module string) (responses []*http.Response) {
	for range mostStreams {
		response := g.open(t, module, neverDue)

		// A request waits only a second for a VM. On a busy machine, one that is about to be free can take longer.
		if response.StatusCode == http.StatusServiceUnavailable {
			response.Body.Close()
			response = g.open(t, module, neverDue)
		}

		responses = append(responses, response)
		if response.StatusCode == http.StatusServiceUnavailable {
			break
		}
	}

	return responses
}
