package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// startPortal runs examples/portal on free ports. Edits are pairs of an old and a new text in its files.
func startPortal(t *testing.T, id *openid.Provider, edits ...string) *harness.Caddy {
	t.Helper()
	example, err := filepath.Abs("../../examples/portal")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(example, "node_modules")); err != nil {
		t.Skip("the viewer is not installed: run npm ci in examples/portal")
	}

	c, dir := harness.New(t, ""), t.TempDir()
	local := strings.NewReplacer(append(edits,
		"localhost:2019", strings.TrimPrefix(c.Admin, "http://"), "http://localhost:8080", c.Site,
		"localhost:8081", ports.Free(t), "localhost:8082", ports.Free(t), "\troot ", "\troot * "+example+"/",
	)...)

	for _, name := range []string{"Caddyfile", "resources.yaml", "portal.ts", "admin.ts", "label.ts", "login.ts"} {
		data, err := os.ReadFile(filepath.Join(example, name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(local.Replace(string(data))), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	c.Caddyfile = filepath.Join(dir, "Caddyfile")
	c.Setenv("OIDC_ISSUER", id.URL)
	c.Setenv("OIDC_CLIENT_ID", openid.ClientID)
	c.Setenv("OIDC_CLIENT_SECRET", openid.ClientSecret)
	c.Setenv("PORTAL_TOKEN", "the-token-of-the-portal")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}

	return c
}

// portal is a tab that shows the developer portal.
type portal struct {
	page
	id *openid.Provider
}

// logIn returns the name of the consumer. All subjects have the same email address, which must not join accounts.
func (p portal) logIn(subject string) string {
	p.t.Helper()
	p.id.Claims = map[string]any{"sub": subject, "email": "ada@example.com"}
	p.see("#welcome:not([hidden])", "Log in")
	p.click("#login")
	p.see("#person", "ada@example.com")
	return p.run(`document.querySelector("#consumer").textContent`)
}

func (p portal) createKey(label string) string {
	p.t.Helper()
	p.run(fmt.Sprintf(`document.querySelector("#label").value = %q`, label))
	p.press("button", "Create key")
	p.see("#value", "key_")
	value := p.run(`document.querySelector("#value").textContent`)
	p.press("button", "Done")
	p.await(`!document.body.textContent.includes("key_")`)
	p.see("#keys", label)
	return value
}

func (p portal) callAPI(key string) string {
	p.t.Helper()
	return p.fetch("/v1/weather", fmt.Sprintf(`{headers: {"X-API-Key": %q}}`, key))
}

func (p portal) post(body string) string {
	p.t.Helper()
	return p.fetch("/account/keys", fmt.Sprintf(`{method: "POST", body: %q}`, body))
}

func TestPortal(t *testing.T) {
	t.Parallel()
	p := portal{page{newBrowser(t)}, openid.New(t)}
	c := startPortal(t, p.id)
	p.addScript(stepsScript)
	p.open(c.Site)

	ada := p.logIn("auth0|ada")
	key := p.createKey("<b>Café</b>, 2")
	want(t, p.callAPI(key), "200 ", "temperature")
	p.open(c.Site)
	p.see("#quotas", "1 of 1,000 requests per month")
	p.await(`!document.querySelector("#keys").textContent.includes("Never")`)

	adasKey := p.run(`fetch("/account").then(r => r.json()).then(({keys: [{name, version}]}) =>
		"/account/keys?" + new URLSearchParams({name, version}))`)

	// Another customer can neither see nor revoke that key.
	p.click("#logout")
	want(t, p.post(`{"label": "a"}`), "401 ")
	bob := p.logIn("auth0|bob")
	want(t, p.fetch("/account?consumer="+ada, "{}"), `"keys":[]`, `"used":0`)
	want(t, p.fetch(adasKey+"&consumer="+ada, `{method: "DELETE"}`), "404 ")

	// A page on another port gets the cookie sent, but creates no key. Nor does invalid input.
	p.open(harness.NewUpstream(t, "other", harness.HTTP).URL)
	p.fetch(c.Site+"/account/keys", `{method: "POST", mode: "no-cors", credentials: "include", body: '{"label":"a"}'}`)
	p.open(c.Site)
	long := `{"label": "` + strings.Repeat("鍵", 41) + `"}`
	for _, body := range []string{"", "{", "null", `{"label": 1}`, `{"label": " "}`, long} {
		want(t, p.post(body), "400 ")
	}

	want(t, p.fetch("/account", "{}"), `"keys":[]`)

	// The body chooses only the label, and concurrent requests do not exceed the number of keys.
	want(t, p.post(fmt.Sprintf(`{"label": "a", "plan": "pro", "consumer": %q, "name": "%[1]s-1"}`, ada)), "201 ")
	want(t, p.run(`Promise.all(Array.from({length: 6}, () =>
		fetch("/account/keys", {method: "POST", body: '{"label": "b"}'}).then(r => r.status)))
		.then(s => s.sort().join())`),
		"201,201,201,201,409,409")

	want(t, get(t, c, "consumer/portal/"+bob), `"plan":"free"`)
	want(t, p.callAPI(key), "200 ")

	// A suspension and a plan outlast a new login. Revoking still works.
	put(t, c, "consumer/portal/"+ada, `{"plan": "pro", "suspended": true}`)
	p.open(c.Site + "/oauth2/logout")
	p.logIn("auth0|ada")
	p.see("#suspended:not([hidden])", "suspended")
	p.see("#quotas", "2 of 100,000")
	want(t, p.post(`{"label": "a", "suspended": false}`), "403 ")
	want(t, p.callAPI(key), "403 ")
	p.press("#keys button", "Revoke")
	p.press("button", "Revoke key")
	p.see("#count", "0 of 5")
	want(t, p.callAPI(key), "401 ")
	want(t, get(t, c, "consumer/portal/"+ada), `"suspended":true`)

	// An outdated page does not revoke the next key of the same name.
	put(t, c, "consumer/portal/"+ada, `{"plan": "free", "suspended": false}`)
	p.open(c.Site)
	p.see("#plan", "free")
	key = p.createKey("Production")
	want(t, p.fetch(adasKey, `{method: "DELETE"}`), "404 ")

	axe, err := os.ReadFile("../../tools/node_modules/axe-core/axe.min.js")
	if err != nil {
		t.Fatal("run npm ci in tools: ", err)
	}
	p.run(string(axe) + `;""`)
	p.audit("the account")

	// Without the admin API, no change appears to succeed, and keys and the reference still work.
	put(t, c, "service/portal/admin", fmt.Sprintf(`{"urls": ["http://%s"]}`, ports.Free(t)))
	p.press("#keys button", "Revoke")
	p.press("button", "Revoke key")
	p.see("#failure:not([hidden])", "unavailable")
	p.see("#keys", "Production")
	want(t, p.post(`{"label": "a"}`), "503 ")
	want(t, p.callAPI(key), "200 ")
	p.open(c.Site + "/portal/reference.html")
	p.await(`document.querySelector("rapi-doc").shadowRoot.textContent.includes("Get the current weather")`)
}

func TestPortalAccounts(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	p := portal{page{newBrowser(t)}, openid.New(t)}
	p.id.Ask = true
	c := startPortal(t, p.id)
	p.addScript(stepsScript)

	// A canceled login leads back to the portal, where the next one works.
	p.open(c.Site)
	p.see("#welcome:not([hidden])", "Log in")
	p.click("#login")
	p.see("#cancel", "Cancel")
	p.click("#cancel")
	p.see("#canceled:not([hidden])", "canceled")

	p.id.Ask = false

	// Only a verified address is stored as one.
	unverified := p.logIn("mallory")
	want(t, get(t, c, "consumer/portal/"+unverified), `"data":{"username":"ada@example.com"}`)
	p.open(c.Site + "/oauth2/logout")
	p.id.Claims = map[string]any{
		"sub": "ada", "email": "ada@example.com", "email_verified": true, "preferred_username": "ada",
	}

	p.open(c.Site + "/account/login")
	p.see("#person", "ada@example.com")
	ada := p.run(`document.querySelector("#consumer").textContent`)
	want(t, get(t, c, "consumer/portal/"+ada), `"email":"ada@example.com"`, `"username":"ada"`)

	// A label can have 40 characters of 4 bytes, and one in a single long tag is still read.
	p.createKey(strings.Repeat("𠮷", 40))
	put(t, c, "key/portal/older", fmt.Sprintf(
		`{"consumer": %q, "value": "a-key-of-an-older-portal", "tags": ["label=More+than+ten+characters"]}`, ada,
	))

	want(t, p.fetch("/account", "{}"), `"label":"More than ten characters"`)

	// The twenty-first key of a day is refused, but revoking still works.
	statuses := p.run(`(async () => {
		const statuses = [];
		for (let i = 0; i < 20; i++) {
			const created = await fetch("/account/keys", {method: "POST", body: '{"label": "a"}'});
			const [{name, version}] = (await (await fetch("/account")).json()).keys;
			const revoked = await fetch("/account/keys?" + new URLSearchParams({name, version}), {method: "DELETE"});
			statuses.push(created.status + "/" + revoked.status);
		}
		return statuses.join(" ");
	})()`)

	want(t, statuses, strings.Repeat("201/200 ", 19)+"429/200")
}

func TestPortalKeysDoNotOpenInternalRoutes(t *testing.T) {
	t.Parallel()
	p := portal{page{newBrowser(t)}, openid.New(t)}
	c := startPortal(t, p.id)
	p.addScript(stepsScript)

	// The operator's other routes are where the guides put them: in the namespace default.
	put(t, c, "route/default/internal", `{"paths": ["/internal"], "use": [
		{"key-auth": {}}, {"rate-limit": {"name": "staff", "limit": 777, "window": "month"}}, {"caddy": "respond ok"}]}`)

	p.open(c.Site)
	ada := p.logIn("ada")
	key := p.createKey("Production")
	want(t, p.callAPI(key), "200 ")
	want(t, p.fetch("/internal", fmt.Sprintf(`{headers: {"X-API-Key": %q}}`, key)), "404 ")
	want(t, get(t, c, "consumer/default/"+ada), "404")
	want(t, p.run(`fetch("/account").then(r => r.json()).then(a => "limits: " + a.quotas.map(q => q.limit) + ".")`),
		"limits: 1000.")
}

// startHungServer returns the URL of a server that never finishes a response. If start is not empty, it sends the
// header and that part of the body.
func startHungServer(t *testing.T, start string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if start != "" {
			_, _ = fmt.Fprint(w, start)
			_ = http.NewResponseController(w).Flush()
		}

		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestPortalOutlastsHungServers(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	p := portal{page{newBrowser(t)}, openid.New(t)}
	api := harness.NewUpstream(t, "api", harness.HTTP)

	// The default time limits would make this test take 16 minutes.
	c := startPortal(t, p.id,
		"[http://localhost:8081]", "["+api.URL+"]\n    requestTimeout: 6s",
		"resources resources.yaml", "resources resources.yaml\nlimits {\ntimeout 6s\n}",
	)
	p.addScript(stepsScript)
	p.open(c.Site)
	p.logIn("ada")
	key := p.createKey("Production")

	// A request to which the API does not respond ends. It uses quota, because the API may have done the work.
	want(t, p.fetch("/v1/weather?delay=1h", fmt.Sprintf(`{headers: {"X-API-Key": %q}}`, key)), "504 ")
	want(t, p.fetch("/account", "{}"), `"used":1`)

	// The page's own calls have a time limit, which here has expired at once.
	p.run(`AbortSignal.timeout = () => AbortSignal.abort(); document.querySelector("#retry").click(); ""`)
	p.see("#failure:not([hidden])", "The request failed")

	// The admin API hangs before its header, and then in its body.
	for _, start := range []string{"", `{"data":`} {
		put(t, c, "service/portal/admin", fmt.Sprintf(`{"urls": [%q]}`, startHungServer(t, start)))
		p.open(c.Site)
		p.see("#failure:not([hidden])", "unavailable")
		want(t, p.callAPI(key), "200 ")
	}
}
