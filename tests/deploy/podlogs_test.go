//go:build deploy

package deploy

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"time"
)

// podLog is the output of all pods that have had one name.
type podLog struct {
	path string

	mu     sync.Mutex
	chunks []logChunk
}

type logChunk struct {
	at   time.Time
	text string
}

func (l *podLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.chunks = append(l.chunks, logChunk{time.Now(), string(p)})
	f, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Write(p)
}

func (k *kubelet) openLog(p pod) *podLog {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch key := p.key(); {
	case k.logs[key] != nil:
	case p.Metadata.Namespace == namespace:
		k.logs[key] = &podLog{path: logFile(k.api.t, key)}
	default:
		k.logs[key] = &podLog{path: artifact(k.api.t, key+".log")}
	}
	return k.logs[p.key()]
}

// log returns the output of the pods with this [podKey].
func (k *kubelet) log(pod string) string { return k.logSince(pod, time.Time{}) }

func (k *kubelet) logSince(pod string, since time.Time) string {
	k.mu.Lock()
	l := k.logs[pod]
	k.mu.Unlock()
	if l == nil {
		return ""
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	var text strings.Builder
	for _, chunk := range l.chunks {
		if !chunk.at.Before(since) {
			text.WriteString(chunk.text)
		}
	}

	return text.String()
}

// serveLogs responds when the API server asks for a log, as for kubectl logs. Its only option is sinceTime.
func (k *kubelet) serveLogs() {
	mux := http.NewServeMux()
	mux.HandleFunc("/containerLogs/{namespace}/{pod}/", func(w http.ResponseWriter, r *http.Request) {
		since, _ := time.Parse(time.RFC3339, r.FormValue("sinceTime"))
		io.WriteString(w, k.logSince(podKey(r.PathValue("namespace"), r.PathValue("pod")), since))
	})
	l, err := net.Listen("tcp", testAddress+":10250")
	check(k.api.t, err)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux}}
	server.StartTLS()
	k.api.t.Cleanup(server.Close)
}
