// Package originaltest has a fake of a running original DGate (Go, v0.11.1). It serves only GET requests, with the
// original's envelopes, statuses and bugs.
package originaltest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
)

// Server is the fake server. Its fields may be set before the first request.
type Server struct {
	// Resources are keyed by namespace and singular kind, and Documents by namespace and collection. A resource has the
	// fields with which it was created.
	Namespaces []Resource
	Resources  map[string]map[string][]Resource
	Documents  map[string]map[string][]Resource
	// Authorized, if set, reports whether a request is allowed.
	Authorized func(*http.Request) bool
	// HasCorrectPaging turns off the bug that swaps limit and offset.
	HasCorrectPaging bool

	url string
}

// Resource is a JSON object.
type Resource = map[string]any

// Start starts a server that has resources of every kind, in two namespaces.
func Start(tb testing.TB) *Server {
	tb.Helper()
	s := &Server{
		Namespaces: []Resource{{"name": "default", "tags": []string{"default"}}, {"name": "shop"}},
		Resources: map[string]map[string][]Resource{
			"default": {"domain": {{"name": "all", "patterns": []string{"*"}, "priority": -1, "cert": "", "key": ""}}},
			"shop": {
				"service": {service("orders"), service("users")},
				"module": {
					{"name": "auth", "payload": "ZXhwb3J0IGNvbnN0IG9rID0gdHJ1ZTsK"},
					{"name": "b-entry", "payload": "ZXhwb3J0IGNvbnN0IHJlcXVlc3RNb2RpZmllciA9ICgpID0+IHt9Owo="},
				},
				"route": {
					{
						"name":         "never",
						"paths":        nil,
						"methods":      []string{"GET"},
						"preserveHost": false,
						"stripPath":    false,
					},
					{
						"name":         "users",
						"paths":        []string{"/users/*"},
						"methods":      []string{"GET", "POST"},
						"preserveHost": false,
						"stripPath":    true,
						"service":      "users",
						"modules":      []string{"b-entry", "auth"},
					},
				},
				"domain": {
					{
						"name":     "shop",
						"patterns": []string{"shop.example.com", "*.shop.example.com"},
						"priority": 7,
						"cert":     "",
						"key":      "",
					},
				},
				"collection": {
					{"name": "carts", "schema": Resource{"type": "object"}, "visibility": "public"},
					{"name": "hidden", "schema": Resource{}, "visibility": "private"},
				},
				"secret": {{"name": "stripe", "data": "hunter2"}},
			},
		},
		Documents: map[string]map[string][]Resource{"shop": {"carts": nil, "hidden": {{"id": "x", "data": 1}}}},
	}

	// Add more than two pages of documents.
	for i := range 1203 {
		s.Documents["shop"]["carts"] = append(s.Documents["shop"]["carts"], Resource{
			"id": fmt.Sprintf("c%04d", i), "data": Resource{"items": i},
		})
	}

	srv := httptest.NewServer(s)
	tb.Cleanup(srv.Close)
	s.url = srv.URL
	return s
}

// URL is the address of the server.
func (s *Server) URL() string { return s.url }

func service(name string) Resource {
	return Resource{
		"name":           name,
		"urls":           []string{"http://" + name + ".internal:8080"},
		"retries":        3,
		"retryTimeout":   50000000,
		"connectTimeout": 0,
		"requestTimeout": 0,
		"tlsSkipVerify":  false,
		"http2Only":      false,
	}
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.Authorized != nil && !s.Authorized(r) {
		w.Header().Set("WWW-Authenticate", `Basic realm="Access to DGate Admin API"`)
		http.Error(w, "Unauthorized", http.StatusUnauthorized)
		return
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /api/v1/namespace", func(w http.ResponseWriter, _ *http.Request) {
		writeList(w, http.StatusOK, s.Namespaces)
	})
	mux.HandleFunc("GET /api/v1/document", s.serveDocuments)
	mux.HandleFunc("GET /api/v1/domain/{name}", s.serveDomain)
	mux.HandleFunc("GET /api/v1/{kind}", s.serveList)
	mux.ServeHTTP(w, r)
}

func (s *Server) namespace(r *http.Request) string {
	return cmp.Or(r.URL.Query().Get("namespace"), "default")
}

// hasNamespace reports whether a namespace exists.
func (s *Server) hasNamespace(name string) bool {
	return slices.ContainsFunc(s.Namespaces, func(n Resource) bool { return n["name"] == name })
}

// serveList lists the resources of a kind, with the wrong fields and statuses of the original.
func (s *Server) serveList(w http.ResponseWriter, r *http.Request) {
	kind := r.PathValue("kind")
	namespace := s.namespace(r)
	if !s.hasNamespace(namespace) && kind != "collection" {
		writeError(w, http.StatusBadRequest, "namespace not found: "+namespace)
		return
	}

	var all []Resource
	for _, res := range s.Resources[namespace][kind] {
		shown := Resource{"namespace": namespace}
		maps.Copy(shown, res)
		switch kind {
		// The original omits the priority and the type from its lists, and hides secrets.
		case "domain":
			shown["priority"] = 0
		case "collection":
			shown["type"] = ""
		case "secret":
			shown["data"] = "**redacted**"
		}
		all = append(all, shown)
	}

	status := http.StatusOK
	if kind == "route" || kind == "module" {
		status = http.StatusCreated
	}
	writeList(w, status, all)
}

// serveDomain responds with a domain in the original's internal form, which has the true priority.
func (s *Server) serveDomain(w http.ResponseWriter, r *http.Request) {
	namespace := s.namespace(r)
	for _, d := range s.Resources[namespace]["domain"] {
		if d["name"] == r.PathValue("name") {
			writeJSON(w, http.StatusOK, Resource{"status_code": 200, "data": Resource{
				"name":       d["name"],
				"namespace":  Resource{"name": namespace, "tags": nil},
				"pattern":    d["patterns"],
				"priority":   d["priority"],
				"cert":       d["cert"],
				"key":        d["key"],
				"created_at": "0001-01-01T00:00:00Z",
				"updated_at": "0001-01-01T00:00:00Z",
			}})
			return
		}
	}
	writeError(w, http.StatusNotFound, "domain not found")
}

// serveDocuments responds with a page of a collection's documents. It has the original's paging bug unless
// s.HasCorrectPaging is set.
func (s *Server) serveDocuments(w http.ResponseWriter, r *http.Request) {
	namespace := s.namespace(r)
	collection := r.URL.Query().Get("collection")
	collections := s.Resources[namespace]["collection"]
	i := slices.IndexFunc(collections, func(c Resource) bool { return c["name"] == collection })
	if i < 0 {
		writeError(w, http.StatusNotFound, "collection not found")
		return
	}
	if collections[i]["visibility"] == "private" {
		writeError(w, http.StatusForbidden, "collection is private")
		return
	}

	limit := queryInt(r, "limit", 100)
	offset := queryInt(r, "offset", 0)
	var all []Resource
	for _, d := range s.page(s.Documents[namespace][collection], limit, offset) {
		all = append(all, Resource{
			"id":         d["id"],
			"createdAt":  "0001-01-01T00:00:00Z",
			"updatedAt":  "0001-01-01T00:00:00Z",
			"namespace":  namespace,
			"collection": collection,
			"data":       d["data"],
		})
	}

	writeJSON(w, http.StatusOK, Resource{
		"collection": collection,
		"count":      len(all),
		"documents":  all,
		"limit":      limit,
		"namespace":  namespace,
		"offset":     offset,
	})
}

// page returns the documents that limit and offset select.
func (s *Server) page(documents []Resource, limit, offset int) []Resource {
	skip, count := limit, offset-1 // the original swaps the two, and is off by one
	if s.HasCorrectPaging {
		skip, count = offset, limit
	}

	rest := documents[min(skip, len(documents)):]
	if count <= 0 {
		return nil
	}
	return rest[:min(count, len(rest))]
}

func queryInt(r *http.Request, name string, fallback int) int {
	if n, err := strconv.Atoi(r.URL.Query().Get(name)); err == nil {
		return n
	}
	return fallback
}

func writeList(w http.ResponseWriter, status int, all []Resource) {
	if all == nil {
		all = []Resource{}
	}
	writeJSON(w, status, Resource{"count": len(all), "data": all, "status_code": status})
}

func writeError(w http.ResponseWriter, status int, text string) {
	writeJSON(w, status, Resource{"error": text, "status": status})
}

func writeJSON(w http.ResponseWriter, status int, body Resource) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	data, err := json.Marshal(body)
	if err != nil {
		panic(err) // a bug in the test that filled the server
	}
	_, _ = w.Write(data)
}
