package cache

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

func TestCacheInvalidatesLocation(t *testing.T) {
	for header, invalidates := range map[string]bool{
		"Location: /orders/7?v=1":                        true,
		"Content-Location: 7?v=1#top":                    true,
		"Location: ../orders/7?v=1":                      true,
		"Location: http://SHOP.test:80/orders/7?v=1":     true,
		"Location: https://shop.test/orders/7?v=1":       true,
		"Location: /other; Content-Location: 7?v=1":      true,
		"Location: /orders/8?v=1":                        false,
		"Location: http://other.test/orders/7?v=1":       false,
		"Location: //shop.test:8080/orders/7?v=1":        false,
		"Location: http://shop.test@other.test/orders/7": false,
		"Location: %zz":                                  false,
	} {
		for _, rewrite := range []string{"", "/internal"} {
			ct := newCacheTest(t, `"ttl":"1m"`)
			ct.before = route("a", rewrite)
			ct.responds(200, "")
			ct.request("GET /orders/7?v=1", "")
			ct.before = nil
			ct.responds(201, header)
			ct.request("POST /orders/new", "")
			ct.before = route("a", rewrite)
			if got := ct.request("GET /orders/7?v=1", "").Body.String(); (got != "1") != invalidates {
				t.Errorf("%s, rewritten to %q: got response %s", header, rewrite, got)
			}
		}
	}
}

func TestCacheInvalidatesWithImplicitStatus(t *testing.T) {
	for name, respond := range map[string]func(http.ResponseWriter){
		"nothing":  func(http.ResponseWriter) {},
		"Write":    func(w http.ResponseWriter) { io.WriteString(w, "ok") },
		"ReadFrom": func(w http.ResponseWriter) { w.(io.ReaderFrom).ReadFrom(strings.NewReader("ok")) },
		"Flush":    func(w http.ResponseWriter) { http.NewResponseController(w).Flush() },
	} {
		ct := newCacheTest(t, `"ttl":"1m"`)
		ct.responds(200, "")
		ct.request("GET /", "")
		stored := ct.cache.store.urls.EstimatedSize

		ct.answer = func(w http.ResponseWriter, _ *http.Request) error {
			respond(w)
			if name != "nothing" && stored() > 0 {
				t.Errorf("%s: the client can see the status before the invalidation", name)
			}
			return nil
		}

		ct.request("PUT /", "")
		if stored() > 0 {
			t.Errorf("%s: the response is still cached", name)
		}
	}
}

func TestCacheInvalidatesCachesWithOtherOptions(t *testing.T) {
	reader := newCacheTest(t, `"ttl":"1m"`)
	writer := newCacheTestIn(t, reader.cache.env, "")
	reader.responds(200, "")
	writer.responds(204, "")
	reader.request("GET /", "")
	writer.request("DELETE /", "")
	if got := reader.request("GET /", "").Body.String(); got != "2" {
		t.Errorf("got response %s", got)
	}
	reader.cache.Cleanup()
	if len(writer.cache.stores.all()) != 1 {
		t.Error("the store of a removed cache is still referenced")
	}
}

func TestCacheDoesNotCollapseAcrossWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ct := newCacheTest(t, `"ttl":"1m"`)
		version, slow := "old", make(chan struct{})
		ct.answer = func(w http.ResponseWriter, r *http.Request) error {
			if r.Method == http.MethodPut {
				version = "new"
				w.WriteHeader(http.StatusNoContent)
				return nil
			}
			body := version
			<-slow
			_, err := io.WriteString(w, body)
			return err
		}

		go ct.request("GET /", "")
		synctest.Wait()
		ct.request("PUT /", "")
		got := make(chan string)
		go func() { got <- ct.request("GET /", "").Body.String() }()
		synctest.Wait()
		close(slow)
		if body := <-got; body != "new" {
			t.Errorf("after the write, got %q", body)
		}
	})
}

func TestCacheStoresDespiteWritesToOtherURLs(t *testing.T) {
	ct := newCacheTest(t, `"ttl":"1m"`)
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		for i := 0; i < 2000 && r.Method == http.MethodGet; i++ {
			ct.request(fmt.Sprint("PUT /other/", i), "")
		}
		w.WriteHeader(http.StatusOK)
		return nil
	}

	ct.request("GET /", "")
	if got := ct.request("GET /", "").Header().Get("Cache-Status"); !strings.Contains(got, "hit") {
		t.Errorf("got %q", got)
	}
	if n := len(ct.cache.store.pendingFetches.values); n > 0 {
		t.Errorf("%d URLs are still pending", n)
	}
}
