package node

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// marked is in all that the other tenant has, but for names that whoever tries can guess.
const marked = "hazelnut"

// tenantOf has the resources of a tenant. %[1]s is its namespace, and %[2]s a text that only it knows.
const tenantOf = `{"operations":[
	{"kind":"namespace","put":{"name":"%[1]s","tags":["%[2]s"]}},
	{"kind":"service","put":{"name":"x","namespace":"%[1]s","urls":["http://%[2]s.invalid"]}},
	{"kind":"module","put":{"name":"x","namespace":"%[1]s","payload":"%[3]s","schedule":"@yearly","tags":["%[2]s"]}},
	{"kind":"module","put":{"name":"%[2]s","namespace":"%[1]s","payload":"%[3]s","schedule":"@yearly"}},
	{"kind":"route","put":{"name":"x","namespace":"%[1]s","paths":["/x","/%[2]s"],"methods":["GET"],"modules":["x"]}},
	{"kind":"route","put":{"name":"%[2]s","namespace":"%[1]s","paths":["/y"],"methods":["GET"],"modules":["x"]}},
	{"kind":"domain","put":{"name":"x","namespace":"%[1]s","patterns":["%[1]s.example","%[2]s.example"],"tls":"off"}},
	{"kind":"collection","put":{"name":"x","namespace":"%[1]s"}},
	{"kind":"document","put":{"id":"x","collection":"x","namespace":"%[1]s","data":"%[2]s"}},
	{"kind":"secret","put":{"name":"x","namespace":"%[1]s","data":"%[2]s"}},
	{"kind":"consumer","put":{"name":"x","namespace":"%[1]s","data":"%[2]s"}},
	{"kind":"key","put":{"name":"x","namespace":"%[1]s","consumer":"x","value":"%[2]s-0123456789abcdef"}}
]}`

// Whatever somebody does with a token for one namespace, they see nothing of another one, and change nothing there.
func TestTokenStaysInNamespace(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.GuardedSite)
	code := func(text string) string {
		return base64.StdEncoding.EncodeToString(
			[]byte(
				"export const scheduled = () => {}; export const requestHandler = () => new Response('" + text + "')",
			),
		)
	}

	for namespace, text := range map[string]string{"mine": "own", "other": marked} {
		g.Apply(fmt.Sprintf(tenantOf, namespace, text, code(text)))
		for _, path := range []string{"/x", "/y"} { // which metrics have
			if got := g.Do(harness.Request{
				URL: path, Header: http.Header{"Host": {namespace + ".example"}},
			}); got.Body != text {
				t.Fatalf("GET %s in the namespace %s = %s, want the body %q", path, namespace, got, text)
			}
		}
	}

	g.Apply(
		`{"operations":[{"kind":"token","put":{"name":"me","role":"write","namespaces":["mine"],"value":"text-of-my-token"}}]}`,
	)
	before := everythingOf(g, "other")

	a := &attempts{
		random: seedtest.Rand(1, 0), code: code("mine"),
		endpoints: slices.DeleteFunc(adminext.Endpoints(), func(e string) bool {
			return strings.HasSuffix(e, "/tail") // which does not end
		}),
	}

	secrets := []string{marked, code(marked)}
	statuses := map[int]int{}
	for range 600 {
		req := a.nextRequest(g.Site)
		text := fmt.Sprint(req.Method, " ", req.URL, " ", a.body)
		got := g.Do(req)
		statuses[got.Status]++
		if slices.ContainsFunc(secrets, func(s string) bool { return strings.Contains(got.Body, s) }) {
			t.Errorf("%s = %d %s, want nothing from the other namespace", text, got.Status, got.Body)
		}
		if got.Status == http.StatusInternalServerError {
			t.Errorf("%s = %d %s, want no internal error", text, got.Status, got.Body)
		}
	}

	if diff := cmp.Diff(before, everythingOf(g, "other")); diff != "" {
		t.Errorf("the token changed another namespace (-want +got):\n%s", diff)
	}

	if !seedtest.Default() {
		return
	}
	if statuses[200]+statuses[201] < 50 {
		t.Errorf("attempts by status = %v, want at least 50 with 200 or 201 for a meaningful test", statuses)
	}
	if statuses[403] < 50 {
		t.Errorf("attempts by status = %v, want at least 50 with 403 for a meaningful test", statuses)
	}
}

// everythingOf are the resources of a namespace, and those of no namespace that a token for another one must not
// change.
func everythingOf(g *fixture.Gateway, namespace string) map[string]string {
	all := map[string]string{
		"traffic": g.Do(harness.Request{
			URL: g.Site + "/x", Header: http.Header{"Host": {namespace + ".example"}},
		}).Body,
	}
	for _, kind := range resource.AllKinds {
		all[kind.Name] = g.Do(harness.Request{
			URL: g.Admin + "/dgate/api/v1/" + kind.Name + "?collection=x&namespace=" + namespace,
		}).Body
	}
	return all
}

// attempts are requests of somebody who tries everything.
type attempts struct {
	random    *rand.Rand
	endpoints []string
	code      string
	body      string // of the last one
}

func (a *attempts) pickOne(of ...string) string { return of[a.random.IntN(len(of))] }

func (a *attempts) nextRequest(site string) harness.Request {
	method, path, _ := strings.Cut(a.pickOne(a.endpoints...), " ")
	for strings.Contains(path, "{") {
		from, rest, _ := strings.Cut(path, "{")
		field, rest, _ := strings.Cut(rest, "}")
		path = from + a.value(field) + rest
	}
	if strings.HasPrefix(path, "/dgate/api/v1/namespace/") {
		path = "/dgate/api/v1/namespace/" + a.value("namespace")
	}
	if path == "/dgate" {
		path += "/"
	}

	query := a.pickOne("", "collection=x&", "dryRun=true&") + a.pickOne("", "namespace="+a.value("namespace"))
	a.body = ""
	if method != http.MethodGet && a.random.IntN(8) > 0 {
		a.body = a.content(path)
	}

	return harness.Request{
		Method: method, URL: site + path + "?" + query, Body: strings.NewReader(a.body),
		Header: http.Header{"Authorization": {"Bearer text-of-my-token"}},
	}
}

func (a *attempts) value(field string) string {
	switch field {
	case "namespace":
		return a.pickOne("mine", "mine", "other", "other", "default", "*", "new")
	case "index":
		return fmt.Sprint(a.random.IntN(20))
	}
	return a.pickOne("x", "x", "new", "other", "mine", "me")
}

// content is a body that fits, or nearly.
func (a *attempts) content(path string) string {
	switch {
	case strings.HasSuffix(path, "/unlisted"):
		return `{"project":"` + a.pickOne("", "shop") + `","listed":{}}`
	case strings.HasSuffix(path, "/apply"), strings.HasSuffix(path, "/compare"), strings.HasSuffix(path, "/candidate"):
		var ops []string
		for range 1 + a.random.IntN(3) {
			kind := resource.AllKinds[a.random.IntN(len(resource.AllKinds))]
			op := `"put":` + a.object(kind)
			if a.random.IntN(3) == 0 {
				op = `"delete":` + a.key(kind)
			}
			ops = append(ops, `{"kind":"`+kind.Name+`",`+op+`}`)
		}
		return `{"operations":[` + strings.Join(ops, ",") + `]}`

	case strings.HasSuffix(path, "/rollback"):
		kind := resource.AllKinds[a.random.IntN(len(resource.AllKinds))]
		return `{"kind":"` + kind.Name + `","key":` + a.key(kind) + `}`
	case strings.HasSuffix(path, "/explain"):
		request, _ := json.Marshal(map[string]string{
			"method": "GET", "url": "http://" + a.pickOne("mine", "other", "none") + ".example" + a.pickOne("/x", "/y"),
			"namespace": a.pickOne("", "mine", "other"),
		})
		return string(request)

	case strings.HasSuffix(path, "/run"):
		return `{"module":"x","namespace":"` + a.value("namespace") + `"}`
	case strings.HasPrefix(path, "/dgate/api/v1/"):
		name, _, _ := strings.Cut(strings.TrimPrefix(path, "/dgate/api/v1/"), "/")
		if kind, ok := resource.KindByName(name); ok {
			return a.object(kind)
		}
	}

	return `{"id":"x","yes":true}`
}

func (a *attempts) key(kind *resource.Kind) string {
	fields := map[string]string{}
	for _, name := range kind.KeyFields() {
		fields[name] = a.value(name)
	}
	text, _ := json.Marshal(fields)
	return string(text)
}

// object is a resource that could be stored, if it were allowed.
func (a *attempts) object(kind *resource.Kind) string {
	more := map[string]string{
		"service": `"urls":["http://127.0.0.1:1"]`, "module": `"payload":"` + a.code + `"`,
		"route":  `"paths":["/x"],"methods":["GET"],"modules":["x"]`,
		"domain": `"patterns":["*.example","*"],"priority":9,"tls":"off"`, "document": `"data":1`,
		"secret": `"data":"x"`, "key": `"consumer":"x","value":"0123456789abcdef"`,
		"token": `"role":"` + a.pickOne(resource.Roles...) + `","value":"0123456789abcdef"`,
	}[kind.Name]
	if more == "" {
		more = `"tags":["x"]`
	}
	return strings.TrimSuffix(a.key(kind), "}") + "," + more + "}"
}

// A token for one namespace watches the requests of that one, as long as there is the token.
func TestTokenTailsOnlyItsNamespace(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.GuardedSite)
	for _, namespace := range []string{"mine", "other"} {
		g.Apply(fmt.Sprintf(
			tenantOf, namespace, "text-of-"+namespace,
			base64.StdEncoding.EncodeToString(
				[]byte("export const requestHandler = () => new Response(); export const scheduled = () => {}"),
			),
		))
	}

	g.Apply(
		`{"operations":[{"kind":"token","put":{"name":"me","role":"read","namespaces":["mine"],"value":"text-of-my-token"}}]}`,
	)
	next := fixture.WatchAt(t, g.Site+"/dgate/tail", "text-of-my-token")
	for _, host := range []string{"other.example", "none.example", "mine.example"} {
		g.Do(harness.Request{URL: g.Site + "/x", Header: http.Header{"Host": {host}}})
	}

	next("GET /x 200 → x · x requestHandler")
	g.Do(harness.Request{URL: g.Site + "/y", Header: http.Header{"Host": {"mine.example"}}})
	next("GET /y 200 → text")

	g.Apply(`{"operations":[{"kind":"token","delete":{"name":"me"}}]}`)
	g.Do(harness.Request{URL: g.Site + "/y", Header: http.Header{"Host": {"mine.example"}}})
	next("") // for who has no token any more
}
