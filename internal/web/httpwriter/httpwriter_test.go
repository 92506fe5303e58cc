package httpwriter

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

type hookFunc func(status int)

func (f hookFunc) BeforeHeader(status int) { f(status) }

// No method sends the header or the body past the hook.
func TestInterceptor(t *testing.T) {
	writes := map[string]func(*Interceptor){
		"WriteHeader": func(w *Interceptor) { w.WriteHeader(200); w.WriteHeader(500); io.WriteString(w, "body") },
		"Write":       func(w *Interceptor) { io.WriteString(w, "bo"); io.WriteString(w, "dy") },
		"ReadFrom":    func(w *Interceptor) { w.ReadFrom(strings.NewReader("body")) },
		"Flush":       func(w *Interceptor) { http.NewResponseController(w).Flush(); io.WriteString(w, "body") },
	}

	for name, write := range writes {
		for mode, want := range map[string]string{
			"pass":   `hook [103 200], client 200 "200" "body", diverted ""`,
			"divert": `hook [103 200], client 200 "200" "", diverted "body"`,
			"drop":   `hook [103 200], client 0 "" "", diverted ""`,
		} {
			var body, diverted strings.Builder
			var seen []int
			client := &Recorder{Discard: Discard{}, Body: &body}
			w := &Interceptor{ResponseWriter: client}

			w.HeaderHook = hookFunc(func(status int) {
				seen = append(seen, status)
				w.Header().Set("X-Hook", fmt.Sprint(status))
				w.DropResponse = mode == "drop"
				if mode == "divert" {
					w.Body = &diverted
				}
			})

			w.WriteHeader(http.StatusEarlyHints)
			write(w)
			w.Header().Set("X-Hook", "too late")
			got := fmt.Sprintf(
				"hook %v, client %d %q %q, diverted %q", seen, client.Status, client.SentHeader.Get("X-Hook"), &body,
				&diverted,
			)
			if got != want {
				t.Errorf("%s, %s:\ngot  %s\nwant %s", name, mode, got, want)
			}
		}
	}
}
