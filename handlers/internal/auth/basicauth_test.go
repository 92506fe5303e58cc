package auth

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Hashes that htpasswd has written.
const (
	apr1Hash   = "$apr1$TozHCltB$rEbypOX4rS/OpX/er3VBd/"
	bcryptHash = "$2y$04$a9eYDxEE98JOnVx86AsGaO1hHNwl.TV64pI3cNHX8p37n4a3CFXCW"
)

func TestParseHtpasswd(t *testing.T) {
	const ada, bob = "ada:" + apr1Hash, "bob:" + bcryptHash
	for name, tt := range map[string]struct{ text, users, needs string }{
		"both hashes":      {ada + "\n" + bob + "\n", "ada bob", ""},
		"Windows":          {"\ufeff" + ada + "\r\n\r\n\ufeff" + bob + "\r\n", "ada bob", ""},
		"comments":         {"# staff\n  #" + bob + "\n\t" + ada + ":Ada L. \n", "ada", ""},
		"no user":          {"# staff\n", "", "a user"},
		"no colon":         {ada + "\n\nbob\n", "ada", "line 3: it must be name:hash"},
		"no name":          {":" + apr1Hash, "", "line 1: it must be name:hash"},
		"UTF-16":           {strings.Join(strings.Split(ada, ""), "\x00"), "", "line 1: it must be name:hash, in UTF-8"},
		"space after name": {"ada :" + apr1Hash, "", "line 1: the name ends with a space"},
		"plain text":       {"eve:sesame\n" + ada, "ada", "line 1: the hash must be $apr1$, or bcrypt"},
		"too costly":       {strings.Replace(bob, "$04$", "$15$", 1), "", "line 1: the hash must be"},
		"cut off":          {ada[:len(ada)-1], "", "line 1: the hash is incomplete"},
		"joined lines":     {bob + ada, "", "line 1: the hash is incomplete, or has extra characters"},
		"repeated":         {ada + "\nada:" + bcryptHash, "ada", "line 2: it repeats the user of line 1"},
		"locked, repeated": {"ada:!\n" + ada, "", "line 2: it repeats the user of line 1"},
		"many problems":    {strings.Repeat("sesame\n", 7), "", "line 5: it must be name:hash, in UTF-8; and 2 more)"},
	} {
		t.Run(name, func(t *testing.T) {
			file := parseHtpasswd(tt.text)
			if diff := cmp.Diff(tt.users, strings.Join(slices.Sorted(maps.Keys(file.hashesByUser)), " ")); diff != "" {
				t.Errorf("users (-want +got):\n%s", diff)
			}

			needs := file.needs()
			if !strings.Contains(needs, tt.needs) || (needs == "") != (tt.needs == "") {
				t.Errorf("the file needs %q, want %q", needs, tt.needs)
			}
			if strings.Contains(needs, "sesame") {
				t.Errorf("the file needs %q, want no text from it", needs)
			}
		})
	}
}

func TestUnknownUserGetsRealHash(t *testing.T) {
	file := parseHtpasswd("ada:" + bcryptHash)
	if hash, exists := file.hashOf("eve"); exists || hash != file.hashesByUser["ada"] {
		t.Errorf("an unknown user got %v and exists = %t, want the hash of ada and false", hash, exists)
	}
}

// trackedSecret is a source of secrets that all have one value.
type trackedSecret struct {
	value      string
	generation uint64
	reads      int
}

func (s *trackedSecret) Secret(context.Context, string, string) (string, bool, error) {
	s.reads++
	return s.value, true, nil
}

func (s *trackedSecret) SecretGeneration(context.Context) (uint64, error) { return s.generation, nil }

func TestHtpasswdIsParsedOncePerValue(t *testing.T) {
	var cache htpasswdCache
	secret := &trackedSecret{value: "ada:" + apr1Hash}
	get := func() *htpasswd {
		file, err := cache.get(t.Context(), secret, "default", "staff")
		if err != nil {
			t.Fatal(err)
		}
		return file
	}

	first := get()
	for range 1000 {
		get()
	}
	if secret.reads > 100 {
		t.Errorf("1,000 requests read the secret %d times, want about one read a second", secret.reads)
	}

	secret.generation++
	if get() != first {
		t.Error("after a change of another secret, the file was parsed again, want the earlier result")
	}

	secret.value = "bob:" + apr1Hash
	secret.generation++
	if _, exists := get().hashOf("bob"); !exists {
		t.Error("after a change of the secret, bob is unknown, want the new users at once")
	}
}

func TestWrongPasswordLogsOnlyKnownNames(t *testing.T) {
	b := &basicAuth{Secret: "staff", env: &policy.Env{Secrets: &trackedSecret{value: "ada:" + apr1Hash}}}
	for _, tt := range []struct{ user, password, want string }{
		{"ada", "a guess", "ada"},
		{"open sesame", "ada", ""},
		{"eve", "open sesame", ""},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, nil)
		r.SetBasicAuth(tt.user, tt.password)

		if got := request.StatusOf(b.ServeHTTP(w, r, nil)); got != http.StatusUnauthorized {
			t.Errorf("%s: got %d, want 401", tt.user, got)
		}
		if got := request.StateOf(r).Field("refused_user"); got != tt.want {
			t.Errorf("%s: got the refused_user %q, want %q", tt.user, got, tt.want)
		}
		if got := request.IdentityOf(r).Subject; got != "" {
			t.Errorf("%s: got the user_id %q, want none", tt.user, got)
		}
	}
}

func TestClientThatLeavesTheQueueIsNoServerError(t *testing.T) {
	b := &basicAuth{Secret: "staff", env: &policy.Env{Secrets: &trackedSecret{value: "ada:" + apr1Hash}}}
	ctx, leave := context.WithCancel(t.Context())
	leave()
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
	r.SetBasicAuth("ada", "a guess")

	err := b.ServeHTTP(httptest.NewRecorder(), r, nil)
	if got := request.StatusOf(err); got != httpmsg.StatusClientClosed {
		t.Errorf("got the status %d from the error %v, want 499", got, err)
	}
}
