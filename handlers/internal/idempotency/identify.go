package idempotency

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

const (
	maxKeyLength = 255
	// maxRequestBody bounds a body, which must be read before it is known whether the request is a repetition.
	maxRequestBody = 64 << 20
)

// These errors are sentences for the client.
const (
	errNoKey        = request.PublicError("The request needs the header Idempotency-Key.")
	errInvalidKey   = request.PublicError("The header Idempotency-Key must have one value of 1 to 255 bytes.")
	errBodyTooLarge = request.PublicError("The body of a request with an Idempotency-Key must not exceed 64 MiB.")
)

var unescapeKey = strings.NewReplacer(`\"`, `"`, `\\`, `\`) //nolint:gochecknoglobals // it never changes

// parseKey returns the key in the values of the header, with or without quotes.
func parseKey(values []string) (string, error) {
	if len(values) == 0 {
		return "", errNoKey
	}

	key := values[0]
	if len(key) >= 2 && strings.HasPrefix(key, `"`) && strings.HasSuffix(key, `"`) {
		key = unescapeKey.Replace(key[1 : len(key)-1])
	}
	if len(values) > 1 || key == "" || len(key) > maxKeyLength {
		return "", errInvalidKey
	}
	return key, nil
}

// readBody returns the body of a request, and puts it back for the upstream.
func readBody(r *http.Request) ([]byte, error) {
	if !httpmsg.HasBody(r) {
		return nil, nil
	}
	if r.ContentLength > maxRequestBody {
		return nil, errBodyTooLarge
	}

	body, err := request.ReadBody(r, "idempotency", maxRequestBody+1)
	if err != nil {
		return nil, bodyError(r, err)
	}
	if len(body) > maxRequestBody {
		return nil, errBodyTooLarge
	}

	r.Body = httpmsg.NewBufferedBody(body, nil)
	if len(body) == 0 {
		r.Body = http.NoBody
	}
	if r.Trailer == nil { // trailers need a body without a length
		r.ContentLength = int64(len(body))
		r.TransferEncoding = nil
	}
	return body, nil
}

// bodyError gives a status to the error of reading a body.
func bodyError(r *http.Request, err error) error {
	if request.StatusOf(err) != http.StatusInternalServerError { // it has one, as from a limit on the size
		return err
	}
	if timeout := httpmsg.AsBodyTimeout(err); timeout != nil {
		return timeout
	}
	if httpmsg.ClientLeft(r.Context(), err) {
		return &httpmsg.StatusError{Status: httpmsg.StatusClientClosed, Err: err}
	}
	return httpmsg.Errorf(http.StatusBadRequest, "read the body: %w", err)
}

// identify names the record of a request's key, and the accounts that it is charged to, and computes its fingerprint.
func identify(r *http.Request, key string, body []byte) outcomes.Request {
	namespace := request.StateOf(r).Namespace
	user := userOf(r)

	// All clients that DGate does not know share one set of keys, and one account with a part for each address.
	accounts := []string{shortHash(namespace, user)}
	if user == "" {
		accounts = append(accounts, shortHash(namespace, user, networkOf(request.ClientIP(r))))
	}

	fingerprint := digest{sha256.New()}
	fingerprint.add(r.Method)
	fingerprint.addURL(r, user != "")
	if user == "" {
		fingerprint.addCredentials(r)
	}
	fingerprint.add(hashBody(r.Header.Get("Content-Type"), body))

	return outcomes.Request{
		Namespace: namespace, ID: shortHash(user, key), Accounts: accounts, Fingerprint: fingerprint.Sum(nil),
	}
}

// userOf returns a text that identifies the user of a request, or "" if DGate knows none.
func userOf(r *http.Request) string {
	who := request.IdentityOf(r)
	switch {
	case who.Subject == "":
		return ""
	case who.Consumer != nil: // two applications may act for one user
		return who.Key().String() + " " + who.Consumer.Name
	}
	return who.Key().String()
}

// networkOf returns an address, or its /64 network for IPv6, because one client has all of that.
func networkOf(clientIP string) string {
	address, err := netip.ParseAddr(clientIP)
	if err != nil || address.Unmap().Is4() {
		return clientIP
	}
	return netip.PrefixFrom(address, 64).Masked().String()
}

// digest hashes a list of texts, so that different lists have different sums.
type digest struct{ hash.Hash }

func (d digest) add(texts ...string) {
	for _, text := range texts {
		_, _ = fmt.Fprintf(d, "%d:%s", len(text), text) // writing to a hash cannot fail
	}
}

// addHeader adds those fields of a header that are selected.
func (d digest) addHeader(header map[string][]string, isSelected func(name string) bool) {
	for _, name := range slices.Sorted(maps.Keys(header)) {
		if !isSelected(name) {
			continue
		}
		for _, value := range header[name] {
			d.add(name, value)
		}
	}
}

// shortHash returns 144 bits of the hash of texts.
func shortHash(texts ...string) string {
	d := digest{sha256.New()}
	d.add(texts...)
	return base64.RawURLEncoding.EncodeToString(d.Sum(nil)[:18])
}

// addURL adds the URL that the client has sent, which steps may have rewritten since. It leaves out what may differ
// for a retry: the port or address of a node, and the credentials of a known user.
func (d digest) addURL(r *http.Request, isUserKnown bool) {
	host := (&url.URL{Host: r.Host}).Hostname()
	if _, err := netip.ParseAddr(host); err == nil {
		host = ""
	}

	sent := r.URL
	if original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request); ok {
		sent = original.URL
	}
	d.add(host, sent.EscapedPath())
	if sent.RawQuery == "" {
		return
	}

	var omitted []string
	if isUserKnown {
		omitted = credentialsOfSteps(r).Params
	}
	for param := range strings.SplitSeq(sent.RawQuery, "&") {
		if name, _, _ := strings.Cut(param, "="); !slices.Contains(omitted, name) {
			d.add(param)
		}
	}
}

// addCredentials adds all by which a guard or the upstream may know the client.
func (d digest) addCredentials(r *http.Request) {
	header := r.Header
	if sent := request.StateOf(r).EnsureExtra().ClientHeader; sent != nil {
		header = sent
	}

	readBySteps := credentialsOfSteps(r).Headers
	d.addHeader(header, func(name string) bool {
		isName := func(other string) bool { return strings.EqualFold(name, other) }
		return request.MayCarryCredential(name) || slices.ContainsFunc(readBySteps, isName)
	})

	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		d.add(string(r.TLS.PeerCertificates[0].Raw))
	}
}

// credentialsOfSteps returns where the steps of a request look for credentials.
func credentialsOfSteps(r *http.Request) (all request.Credentials) {
	chain := request.StateOf(r).Chain
	if chain == nil {
		return all
	}
	for _, step := range chain.Source.Steps {
		traits := step.Traits()
		all.Headers = append(all.Headers, traits.CredentialHeaders...)
		all.Params = append(all.Params, traits.CredentialParams...)
	}
	return all
}

// hashBody hashes a body. Of a multipart body it hashes the parts, because a client chooses a new boundary each time.
func hashBody(contentType string, body []byte) string {
	media, params, _ := mime.ParseMediaType(contentType) // an invalid type is not multipart
	if strings.HasPrefix(media, "multipart/") {
		if sum, err := hashParts(body, params["boundary"]); err == nil {
			return sum
		}
	}

	sum := sha256.Sum256(body)
	return string(sum[:])
}

func hashParts(body []byte, boundary string) (string, error) {
	d := digest{sha256.New()}
	parts := multipart.NewReader(bytes.NewReader(body), boundary)
	for {
		part, err := parts.NextRawPart()
		if err == io.EOF { //nolint:errorlint // a wrapped one means that the last boundary is missing
			return "parts " + string(d.Sum(nil)), nil
		}
		if err != nil {
			return "", err
		}

		content := sha256.New()
		if _, err := io.Copy(content, part); err != nil {
			return "", err
		}
		d.addHeader(part.Header, func(string) bool { return true })
		d.add("", string(content.Sum(nil))) // no header has the name ""
	}
}
