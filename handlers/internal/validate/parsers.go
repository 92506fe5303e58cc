package validate

import (
	"context"
	"runtime"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// busyParsers has an element for each large body that is being parsed. A parsed body takes many times its size, and
// parsing more bodies than there are processors would be no faster. It is created on first use, because Caddy adjusts
// GOMAXPROCS to the container when it starts.
//
//nolint:gochecknoglobals // all steps share the processors
var busyParsers = sync.OnceValue(func() chan struct{} { return make(chan struct{}, runtime.GOMAXPROCS(0)) })

// TakeParser waits until a large body may be parsed. It fails only if the request ends first.
//
// Until it calls ReturnParser, the caller must only compute. If it waited for the client or for a later step, which may
// be another validate, requests could block each other.
func TakeParser(ctx context.Context) error {
	// A free parser takes precedence over the end of the request, which a client also causes by closing only its
	// sending side.
	select {
	case busyParsers() <- struct{}{}:
		return nil
	default:
	}

	select {
	case busyParsers() <- struct{}{}:
		return nil
	case <-ctx.Done():
		return &httpmsg.StatusError{Status: httpmsg.StatusClientClosed, Err: ctx.Err()}
	}
}

// ReturnParser ends what [TakeParser] has begun.
func ReturnParser() { <-busyParsers() }
