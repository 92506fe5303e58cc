package requests

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const (
	shopKey         = "a-key-for-the-express-test"
	shopSecret      = "a-secret-of-at-least-32-bytes-for-hs256"
	shopCredentials = `"any": [{"key-auth": {"headers": {"X-User": "id"}}}, {"jwt": {"secret": "tokens", "headers": {"X-User": "sub"}}}]`
)

const expressCaddyfile = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	dgate {
		storage memory
	}
}

http://:{$SITE_PORT} {
	dgate
}
`

var guardedPaths = []string{
	"/admin/", "/admin/users/7", "/account/apiKeys", "/reports/q3.final.pdf", "/files/private/payroll.txt",
}

// TestExpress puts the gateway in front of an Express application. No spelling of a path reaches the guarded part
// without credentials, whether a route or a condition selects that part.
func TestExpress(t *testing.T) {
	mark.Huge(t)
	only := mark.Sample(t, "routes", "")
	app := startExpress(t)
	var spellings []string // that Express serves from its guarded part
	generated := generateSpellings(seedtest.Rand(1, 2))

	for _, path := range generated {
		if reachesGuarded(t, http.MethodGet, app+path) {
			spellings = append(spellings, path)
		}
	}

	t.Logf("Express accepts %d of %d spellings", len(spellings), len(generated))
	if len(spellings) < 200 {
		t.Fatal("too few to prove anything")
	}
	route := func(paths, method, steps string) string {
		return fmt.Sprintf(`{"paths": [%s], "methods": [%q], "service": "shop", "use": [%s]}`, paths, method, steps)
	}

	guests := `{"auth": {` + shopCredentials + `, "optional": true}}`
	conditional := func(when string) map[string]string {
		return map[string]string{
			"site":    route(`"/*"`, "*", fmt.Sprintf(`{"auth": {%s}, "when": %q}`, shopCredentials, when)),
			"catalog": route(`"/catalog"`, "*", guests),
		}
	}

	for name, routes := range map[string]map[string]string{
		"routes": {
			"public": route(`"/*"`, "*", guests),
			"guarded": route(
				`"/admin/*", "/account/apiKeys", "/reports/{name}.pdf", "/files/private/*"`,
				"GET",
				`{"auth": {`+shopCredentials+`}}`,
			),
		},
		"path": conditional(`path('/admin/*', '/account/apiKeys', '/reports/*.pdf', '/files/private/*')`),
		"path_regexp": conditional(
			`path_regexp('^/admin/') || path_regexp('^/(account/apiKeys$|reports/.*[.]pdf$|files/private/)')`,
		),
	} {
		if only != "" && name != only {
			continue
		}
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, expressCaddyfile)
			put := func(path, body string) {
				t.Helper()
				if err := harness.Put(c.Admin+"/dgate/api/v1/"+path, body); err != nil {
					t.Fatal(err)
				}
			}

			put("service/default/shop", fmt.Sprintf(`{"urls": [%q]}`, app))
			put("secret/default/tokens", fmt.Sprintf(`{"data": %q}`, shopSecret))
			put("consumer/default/ada", `{}`)
			put("key/default/laptop", fmt.Sprintf(`{"consumer": "ada", "hash": "%x"}`, sha256.Sum256([]byte(shopKey))))
			for name, body := range routes {
				put("route/default/"+name, body)
			}

			if leaked := leaks(t, c.Site, generated); len(leaked) > 0 {
				t.Errorf("reached the guarded part without credentials: %q", leaked)
			}
			checkClients(t, c.Site)
		})
	}
}

// checkClients checks that guests, keys and tokens get the intended parts under their own identity.
func checkClients(t *testing.T, site string) {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(shopSecret)}, nil)
	if err != nil {
		t.Fatal(err)
	}

	token, err := jwt.Signed(signer).Claims(jwt.Claims{
		Subject: "grace", Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}

	check := func(path string, header http.Header, want string) {
		t.Helper()
		res := sendOrFail(t, harness.Request{URL: site + path, Header: header})
		if got := fmt.Sprint(res.Status, " ", res.Body); !strings.HasPrefix(got, want) {
			t.Errorf("%s with %v: %q, want %q", path, header, got, want)
		}
	}

	for _, client := range []struct{ header, value, public, guarded string }{
		{"X-User", "ada", "200 guest", "401"},
		{"X-Api-Key", shopKey, "200 ada", "200 ada"},
		{"Authorization", "Bearer " + token, "200 grace", "200 grace"},
		{"X-Api-Key", shopKey + "x", "401", "401"},
		{"Authorization", "Bearer " + token + "x", "401", "401"},
	} {
		header := http.Header{client.header: {client.value}}
		check("/catalog", header, client.public)
		check("/admin/users/7", header, client.guarded)
		for _, path := range guardedPaths {
			check(path, header, client.guarded[:3])
		}
	}

	for _, path := range []string{"/CATALOG/", "/catalog/a//b", "/catalog/a%2Fb;c", "/files//logo.txt"} {
		check(path, nil, "200")
	}
}

// generateSpellings applies up to three random edits to each guarded path, many times over.
func generateSpellings(random *rand.Rand) []string {
	pick := func(list string) string {
		options := strings.Fields(list)
		return options[random.IntN(len(options))]
	}

	var all []string
	for n := range 2500 {
		parts := strings.Split(guardedPaths[n%len(guardedPaths)], "")
		for range 1 + random.IntN(3) {
			switch i := random.IntN(len(parts)); random.IntN(6) {
			case 0:
				parts[i] = strings.ToUpper(parts[i])
			case 1:
				if len(parts[i]) == 1 && i > 0 {
					parts[i] = fmt.Sprintf("%%%02x", parts[i])
				}

			case 2:
				parts = append(parts, pick(`/ / // /. ; ;a=b %2F %20 %00 %23 . ?a %2F..%2F..%2F..%2Fcatalog`))
			case 3:
				if parts[len(parts)-1] == "/" {
					parts = parts[:len(parts)-1]
				}

			default:
				if j := slices.Index(parts[i:], "/"); j >= 0 {
					parts[i+j] = pick(
						`// /./ /%2e/ %2F %2f%2F %5C %252F ;v=1/ /x/../ /x/%2e%2E/ /x/..%2F /x%2F..%2F /x//..%2F /x/..%5C /x/..;/ /.%2F /..%2F`,
					)
				}
			}
		}

		all = append(all, "/"+strings.TrimPrefix(strings.Join(parts, ""), "/"))
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// leaks returns the anonymous requests that reach the guarded part.
func leaks(t *testing.T, site string, paths []string) (requests []string) {
	for _, path := range paths {
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			if reachesGuarded(t, method, site+path) {
				requests = append(requests, method+" "+path)
			}
		}
	}
	return requests
}

func reachesGuarded(t *testing.T, method, url string) bool {
	return sendOrFail(t, harness.Request{Method: method, URL: url}).Header.Get("X-Guarded") != ""
}

func sendOrFail(t *testing.T, req harness.Request) *harness.Answer {
	t.Helper()
	res, err := harness.Do(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// startExpress starts the application and returns its URL.
func startExpress(t *testing.T) (url string) {
	if _, err := os.Stat("../packages/node_modules"); err != nil {
		t.Skip("the packages are not installed: run `npm ci` in tests/packages")
	}
	files, log := t.TempDir(), filepath.Join(t.TempDir(), "express.log")
	if err := os.CopyFS(files, fstest.MapFS{"logo.txt": {}, "private/payroll.txt": {}}); err != nil {
		t.Fatal(err)
	}

	process, err := harness.Run(exec.Command("node", "../packages/testdata/shop.js", files), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)

	err = harness.Await(func() error {
		output, err := os.ReadFile(log)
		url = string(regexp.MustCompile(`http://127\.0\.0\.1:\d+`).Find(output))
		if url == "" {
			return cmp.Or(err, fmt.Errorf("the application is not listening: %s", output))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	return url
}
