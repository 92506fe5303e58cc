package upstream

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestPanicOfCallLogsItsStack(t *testing.T) {
	core, logs := observer.New(zap.ErrorLevel)
	a := newResponsePipe(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))

	a.serve(zap.New(core), brokenForwarder)

	if err := <-a.failed; !strings.Contains(err.Error(), "panic: broken") {
		t.Errorf("got the error %v", err)
	}
	if all := logs.All(); len(all) != 1 ||
		!strings.Contains(fmt.Sprint(all[0].ContextMap()["stack"]), "brokenForwarder") {
		t.Errorf("got the log entries %+v, want one with the stack", all)
	}
}

func brokenForwarder() error { panic("broken") }
