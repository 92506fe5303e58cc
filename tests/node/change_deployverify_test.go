package node

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

const (
	verified = "verified: the command has succeeded"

	// verifiedFiles adds to shopFiles what live traffic cannot test. $CHAT and $ISSUER are URLs.
	verifiedFiles = `== quote.ts
import { service } from "dgate";
export const requestHandler = async () => {
  await (await service("app").fetch("/")).text();
  return new Response("900");
};
== chat.ts
export const clientMessage = (ctx, message) => {
  if (!message.readJson().text) ctx.socket().close(1008, "a field is missing");
};
`
	addQuote = `modules: → modules: + {name: quote, payloadFile: quote.ts}
		routes: → routes: + {name: quote, paths: [/quote], public: true, use: [module: quote]}`
	addChat = `modules: → modules: + {name: chat, payloadFile: chat.ts}
		services: → services: + {name: chat, urls: [$CHAT]}
		routes: → routes: + {name: chat, paths: [/chat], public: true, service: chat, use: [$STEP]}
		$STEP → websocket: {module: chat}`
	addLogin = `secrets: → secrets: + {name: login, literal: true, data: ` + openid.ClientSecret + `}
		routes: → routes: + {name: account, paths: [/account, /oauth2/*], service: next, use: [oidc: {$LOGIN}]}
		$LOGIN → issuer: "$ISSUER", client_id: shop, secret: login, callback: /oauth2/callback`
	closeAllSockets = "readJson().text → readJson().body"
)

// verifiedCommits are harmful in ways that no count of live traffic shows.
var verifiedCommits = []struct {
	name, before      string
	busy              string // the path with traffic. Default: WebSockets
	harmful, harmless string // edits
	test              string // a shell command that tests $site, with $token in the cookie jar $jar
}{
	{
		name: "wrong prices", before: addQuote, busy: "/quote",
		// No rehearsal can compare the prices, because the module makes a new call.
		harmful: `("app").fetch("/") → ("app").fetch("/v2")
			"900" → "100"`,
		harmless: `"100" → String(900)`,
		test:     `[ "$(curl -fsS -b "$jar" "$site/quote")" = 900 ]`,
	},
	{
		name: "a hook that closes every WebSocket", before: addChat,
		harmful: closeAllSockets, harmless: `readJson().body → readJson()["text"]`,
		test: `curl -fsS "$CLIENT/?site=$site&token=$token"`,
	},
	{
		name: "a login that nobody can finish", before: addLogin, busy: "/account",
		harmful:  "/oauth2/callback → /oauth2/return",
		harmless: "/oauth2/return → /oauth2/callback\nname: account, → name: account, tags: [login],",
		test:     `curl -fsSL -b "$jar" -H 'Accept: text/html' -H 'Sec-Fetch-Mode: navigate' "$site/account"`,
	},
}

// verifyScript runs a test on each port, first as a client without the token.
const verifyScript = `jar=$NS.jar
run() {
  site=http://$NS.localhost:$1 token=$2
  printf '$NS.localhost\tFALSE\t/\tFALSE\t0\tdgate_canary\t%%s\n' "$token" > "$jar"
  %s
}
for port in %[2]s; do run "$port" none && echo "clients are served"; done
for port in %[2]s; do run "$port" "$DGATE_CANARY_TOKEN" || exit 3; done
`

// verifyFlag saves a script, and returns the flag that runs it.
func (s *shopCopy) verifyFlag(script string) string {
	name := s.namespace + ".sh"
	fixture.WriteFile(s.T, s.Caddy, name, "#!/bin/sh\n"+s.expand(script))
	if err := os.Chmod(filepath.Join(filepath.Dir(s.Caddyfile), name), 0o700); err != nil {
		s.T.Fatal(err)
	}
	return "--verify ./" + name
}

// dialChat opens a WebSocket to the route chat. site is a URL whose host need not resolve.
func dialChat(r *http.Request, site, token string) (*websocket.Conn, error) {
	host := strings.TrimPrefix(site, "http://")
	_, port, _ := strings.Cut(host, ":")
	conn, _, err := websocket.Dial(r.Context(), "ws://127.0.0.1:"+port+"/chat", &websocket.DialOptions{
		Host: host, HTTPHeader: http.Header{"Cookie": {"dgate_canary=" + token}},
	})
	return conn, err
}

// chatOnce is a WebSocket client that a script can call. It succeeds if its message comes back.
func chatOnce(w http.ResponseWriter, r *http.Request) {
	conn, err := dialChat(r, r.FormValue("site"), r.FormValue("token"))
	if err == nil {
		defer conn.CloseNow()
		_ = conn.Write(r.Context(), websocket.MessageText, []byte(`{"text": "hi"}`))
		_, _, err = conn.Read(r.Context())
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
	}
}

// keepChatting makes the traffic of a deployment ten WebSockets at a time.
func (s *shopCopy) keepChatting() {
	target := "/?site=http://" + s.namespace + ".test:" + portOf(s.Caddy)
	s.quiet = func(string) []string {
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() { chatOnce(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, target, nil)) })
		}
		clients.Wait()
		return nil
	}
}

// newVerifiedShop returns a live shop with the given edits, which may use verifiedFiles.
func newVerifiedShop(t *testing.T, g *fixture.Gateway, namespace, edits string) *shopCopy {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the scripts use curl: ", err)
	}
	provider := openid.New(t)
	provider.CallbackPath = "/oauth2/callback"
	chat := harness.NewUpstream(t, "chat", "http")

	s := newShop(t, g, namespace)
	s.files += verifiedFiles
	s.edit("[$NS.test] → [$NS.test, $NS.localhost]")
	s.edit(strings.NewReplacer("$CHAT", chat.URL, "$ISSUER", provider.URL).Replace(edits))
	s.mustRun("apply -f $NS")
	return s
}

func portOf(c *harness.Caddy) string { return c.Env()["SITE_PORT"] }

func TestDeployVerifiesCommits(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	nodes := fixture.FormCluster(t, harness.Replace(fixture.WithLimits("cpu 10s"), "dgate {", `dgate {
		cluster {
			secret "the secret of these tests"
			listen {$RAFT_ADDR}
			join {$MEMBERS}
			expect 3
		}`))
	ports := portOf(nodes[0]) + " " + portOf(nodes[1]) + " " + portOf(nodes[2])
	client := httptest.NewServer(http.HandlerFunc(chatOnce))
	defer client.Close()

	// The commits mostly wait, so they run at once whatever t.Parallel would allow.
	var running sync.WaitGroup
	for i, c := range verifiedCommits {
		running.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				s := newVerifiedShop(t, &fixture.Gateway{Caddy: nodes[i]}, fmt.Sprint("shop", i), c.before)
				s.busy = strings.Fields(c.busy)
				if c.busy == "" {
					s.keepChatting()
				}

				test := strings.ReplaceAll(c.test, "$CLIENT", client.URL)
				flags := "--await-upstreams " + s.verifyFlag(fmt.Sprintf(verifyScript, test, ports))

				s.edit(c.harmful)
				out, code := s.deploy(flags)
				s.WantText("the harmful commit", out, "exit status 3", aborted, "Nothing was deployed")
				reachedClients := strings.Contains(out, "are served by these changes")
				if code != 2 {
					t.Fatalf("got the exit code %d, want 2:\n%s", code, out)
				}
				if reachedClients || strings.Count(out, "clients are served") != len(nodes) {
					t.Fatalf("want the clients of all nodes on the live version, got:\n%s", out)
				}

				s.edit(c.harmless)
				out, _ = s.deploy(flags)
				s.WantText("the harmless commit", out, verified, viaCanary)
			})
		})
	}
	running.Wait()
}

func TestDeployVerifyOutcomes(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	fixture.WriteFile(t, g.Caddy, "secrets.env", "FROM_FILE=secret")
	g.Setenv("DGATE_ADMIN_TOKEN", "secret")
	g.Setenv("FROM_CI", "kept")
	get := "curl -fsS -H Host:$NS.test -b dgate_canary=$DGATE_CANARY_TOKEN " + g.Site

	var running sync.WaitGroup
	for i, tt := range []struct {
		name, script, flags string
		wantCode            int
		want                []string
		wantInHistory       string
	}{
		{name: "no traffic", script: get + "/new", want: []string{verified, atOnce}},
		{name: "unaffected", script: get + "/items", want: []string{"affected none of its requests", atOnce}},
		{
			name: "failed", script: get + "/new; false",
			wantCode: 2, want: []string{"exit status 1", aborted}, wantInHistory: "its test has failed",
		},
		{
			name: "ignored errors", script: get + "/new; " + get + "/broken; true",
			want: []string{"1 of 2 requests with the token have failed", atOnce},
		},
		{
			name: "reads the terminal", script: "kill -TTIN 0",
			wantCode: 2, want: []string{"tried to use the terminal", aborted}, wantInHistory: "its test has failed",
		},
		{
			name: "writes to the terminal", script: "kill -TTOU 0",
			wantCode: 2, want: []string{"tried to use the terminal", aborted},
		},
		{name: "no token", script: "true", wantCode: 2, want: []string{"has carried the token", aborted}},
		{
			name: "timeout", script: "sleep 600", flags: "--verify-timeout 1s",
			wantCode: 2, want: []string{"has not ended within 1s", aborted},
		},
		{
			name: "environment", script: `echo "<$FROM_FILE$DGATE_ADMIN_TOKEN$FROM_CI>"; false`,
			flags: "--envfile secrets.env", wantCode: 2, want: []string{"<kept>"},
		},
		{
			name: "aborted by someone", script: get + "/new && dgate-cli candidate abort -n $NS && sleep 600",
			wantCode: 2, want: []string{"cut short", "Someone else has ended"},
		},
		{name: "now", script: "false", flags: "--now", want: []string{"does not run with --now"}},
	} {
		running.Go(func() {
			t.Run(tt.name, func(t *testing.T) {
				s := newVerifiedShop(t, g, fmt.Sprint("shop", i), "")
				s.edit("routes: → routes: + {name: new, paths: [/new], service: app, public: true}")
				s.edit("services: → services: + {name: dead, urls: [$UP/dead]}")
				s.edit("routes: → routes: + {name: broken, paths: [/broken], service: dead, public: true}")

				out, code := s.deploy(s.verifyFlag(tt.script) + " " + tt.flags)
				s.WantText("the output", out, tt.want...)
				if _, differs := s.cli("diff -f $NS"); code != tt.wantCode || differs != code {
					t.Errorf("deploy exits with %d and diff with %d, want %d:\n%s", code, differs, tt.wantCode, out)
				}

				history, _ := s.cli("history -o table")
				s.WantText("the history", history, tt.wantInHistory)
			})
		})
	}
	running.Wait()
}

// signalDuringTest runs deploy with a test, and sends it a signal once that has printed "began". wrapper is the start
// of the command line. It returns the rest of the output, which ends only when all of the test's processes have.
func (s *shopCopy) signalDuringTest(sent syscall.Signal, wrapper, test string) (output string, code int) {
	args := append(strings.Fields(s.expand(wrapper+" dgate-cli deploy -f $NS -n $NS --rehearse 1s --verify")), test)
	job := s.Command(s.T.Context(), args[0], args[1:]...)
	pipe, _ := job.StdoutPipe()
	job.Stderr = job.Stdout
	if err := job.Start(); err != nil {
		s.T.Fatal(err)
	}

	lines := bufio.NewReader(pipe)
	for line := ""; line != "began\n"; {
		var err error
		if line, err = lines.ReadString('\n'); err != nil {
			s.T.Fatal(err)
		}
	}
	if err := job.Process.Signal(sent); err != nil {
		s.T.Fatal(err)
	}

	rest, _ := io.ReadAll(lines)
	_ = job.Wait()
	return string(rest), job.ProcessState.ExitCode()
}

func TestDeployVerifyEndsOnSignal(t *testing.T) {
	t.Parallel()
	s := newVerifiedShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop", "")
	s.edit("name: unused → name: spare")

	// If the tests run under nohup, their children ignore SIGHUP too, unless this process handles it.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	for _, sent := range []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP} {
		out, code := s.signalDuringTest(sent, "", "sleep 600 & echo began; wait")
		s.WantText("the output", out, "was interrupted", aborted, "Nothing was deployed")
		s.WantText("the candidates", s.CLI("candidate", "list"), "no candidates")
		if code != 1 {
			t.Errorf("%s: exit code %d, want 1", sent, code)
		}
	}
	s.WantText("the history", s.CLI("history", "-o", "table"), "on request, while it served only requests with")

	out, _ := s.signalDuringTest(syscall.SIGHUP, "nohup", "echo began; sleep 2; exit 7")
	s.WantText("the output under nohup", out, "exit status 7")
}

func TestDeployNamesWhatTestsMiss(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))
	const (
		cacheNote  = "does not cover the changed cache step of "
		hostNote   = "the test may not reach "
		cookieNote = "the cookie_secret of route $NS/account changes"

		verify          = "--verify false"
		useTLS          = `tls: "off" → tls: auto`
		addHost         = "[$NS.test, → [www.$NS.test, $NS.test,"
		rotateClient    = "data: " + openid.ClientSecret + " → data: another-secret-of-the-client"
		addCookieSecret = `secrets: → secrets: + {name: cookies, literal: true, data: first-key-of-the-cookies}
			secret: login → secret: login, cookie_secret: cookies`
	)

	// The candidate of a new host covers all namespaces, so it must not begin at the same moment as another.
	var candidates sync.RWMutex
	var running sync.WaitGroup
	for i, tt := range []struct{ name, before, edits, flags, want string }{
		{name: "changed cache", edits: "ttl: 1h → ttl: 2h", flags: verify, want: cacheNote + "route $NS/catalog"},
		{
			name: "new cache", edits: "a.test]}] → a.test]}, cache: {ttl: 1m}]",
			flags: verify, want: cacheNote + "route $NS/web",
		},
		{name: "same cache", edits: "{ttl: 1h}] → {ttl: 1h}, cors: {origins: [https://b.test]}]", flags: verify},
		{name: "new host", before: useTLS, edits: addHost, flags: verify, want: hostNote + "www.$NS.test over"},
		{name: "new host without TLS", edits: addHost, flags: verify},
		{name: "new cookie secret", before: addLogin, edits: addCookieSecret, flags: "--dry-run", want: cookieNote},
		{name: "new cookie secret at once", before: addLogin, edits: addCookieSecret, flags: "--now"},
		{
			name: "rotated cookie secret", before: addLogin + "\n" + addCookieSecret,
			edits: "first-key → second-key", flags: verify, want: cookieNote,
		},
		{name: "client secret as key", before: addLogin, edits: rotateClient, flags: "--dry-run", want: cookieNote},
		{
			name: "only a client secret", before: addLogin + "\n" + addCookieSecret,
			edits: rotateClient, flags: "--dry-run",
		},
	} {
		running.Go(func() {
			t.Run(tt.name, func(t *testing.T) {
				s := newVerifiedShop(t, g, fmt.Sprint("shop", i), tt.before)
				s.edit(tt.edits)

				turn := candidates.RLocker()
				if tt.edits == addHost {
					turn = &candidates
				}
				turn.Lock()
				defer turn.Unlock()

				out, _ := s.deploy(tt.flags)
				s.WantText("the output", out, s.expand(tt.want))
				if tt.flags == verify {
					s.WantText("the output", out, "verifying")
				}

				for _, note := range []string{cacheNote, hostNote, s.expand(cookieNote)} {
					if tt.want == "" && strings.Contains(out, note) {
						t.Errorf("got %q, want no such note:\n%s", note, out)
					}
				}
			})
		})
	}
	running.Wait()
}
