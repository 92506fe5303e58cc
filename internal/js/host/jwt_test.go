package host_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/encoding"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/jwt"
)

// newKeyPairJSON returns a key pair in PEM, as JSON.
func newKeyPairJSON(t *testing.T) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		t.Fatal(err)
	}

	inPEM := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	data, err := json.Marshal(map[string]string{
		"private": inPEM("PRIVATE KEY", private), "public": inPEM("PUBLIC KEY", public),
	})
	if err != nil {
		t.Fatal(err)
	}

	return string(data)
}

func TestJWTModule(t *testing.T) {
	host := hosttest.Host{
		Modules: []js.Module{jwt.Module(http.DefaultTransport, nil)},
		Prelude: `import { sign, verify } from "dgate/jwt";
			const secret = "0123456789abcdef".repeat(3), other = "0123456789abcdeF".repeat(3), expiresIn = "1h";
			const claims = (token, part = 1) => JSON.parse(atob(token.split(".")[part]));
			const keys = ` + newKeyPairJSON(t) + `;
			const fails = (token, options) => verify(token, options).then(() => "accepted", (e) => [e.code, e.message]);`,
		Globals: encoding.Globals(),
	}

	host.Run(t, map[string]hosttest.Case{
		"there and back": {
			Code: `const { iat, exp, ...rest } = await verify("Bearer " + sign({ sub: "ada", big: 12345678901 }, { secret, expiresIn: 60 }), { secret }); return [rest, exp - iat]`,
			Want: `[{"big":12345678901,"sub":"ada"},60]`,
		},
		"large integers": {
			Code: `const c = await verify(sign({ sub: 7, ids: [2 ** 53 - 1, 2 ** 53 + 2, 0.5] }, { secret, expiresIn }), { secret }); return [c.sub, c.ids]`,
			Want: `["7",[9007199254740991,"9007199254740994",0.5]]`,
		},
		"tenants": {
			Code: `const tid = "11111111-2222-3333-4444-555555555555", issuer = "https://id.test/common/v2.0";
				const token = sign({ tid, iss: issuer.replace("common", tid) }, { secret, expiresIn });
				return [await fails(token, { secret, issuer, tenants: tid }), (await fails(token, { secret, issuer }))[0]]`,
			Want: `["accepted","unauthorized"]`,
		},
		"a longer one": {
			Code: `return typeof (await verify(sign({}, { secret, expiresIn, algorithm: "HS384" }), { secret, algorithms: ["HS384"] })).exp`,
			Want: `"number"`,
		},
		"a key pair": {
			Code: `const token = sign({ sub: "ada" }, { pem: keys.private, expiresIn }); return [claims(token, 0), (await verify(token, { pem: keys.public })).sub]`,
			Want: `[{"alg":"ES256","typ":"JWT"},"ada"]`,
		},
		"a public key is no secret": {
			Code: `await verify("", { secret: keys.public })`,
			Err:  `TypeError: verify: secret: it is a PEM key or certificate, not a shared secret`,
		},
		"nor the other way round": {
			Code: `return await fails(sign({}, { secret, expiresIn }), { pem: keys.public })`,
			Want: `["unauthorized","it is not a token signed with ES256"]`,
		},
		"undefined": {
			Code: `await verify("", { secret, audience: process.env.AUDIENCE })`,
			Err:  `TypeError: verify: audience is undefined; omit it if that is intended`,
		},
		"another secret": {
			Code: `return await fails(sign({}, { secret: other, expiresIn }), { secret })`,
			Want: `["unauthorized","the signature does not match any of the issuer's keys"]`,
		},
		"algorithm": {
			Code: `return await fails(sign({}, { secret, expiresIn }), { secret, algorithms: "HS384" })`,
			Want: `["unauthorized","it is not a token signed with HS384"]`,
		},
		"audience": {
			Code: `return await fails(sign({ aud: "shop" }, { secret, expiresIn }), { secret, audience: ["a", "b"] })`,
			Want: `["unauthorized","the token is for another audience"]`,
		},
		"issuer": {
			Code: `return await fails(sign({ iss: "me" }, { secret, expiresIn }), { secret, issuer: "you" })`,
			Want: `["unauthorized","the token is from another issuer"]`,
		},
		"over": {
			Code: `return await fails(sign({ exp: 1 }, { secret }), { secret })`,
			Want: `["unauthorized","the token has expired"]`,
		},
		"no token": {
			Code: `return await fails(null, { secret })`, Want: `["unauthorized","it is not a signed JSON Web Token"]`,
		},
		"endless": {
			Code: `sign({}, { secret })`, Err: `TypeError: sign: expiresIn is required, such as "1h", or the claim exp`,
		},
		"no key": {
			Code: `await verify("", {})`, Err: `TypeError: verify: one of secret, pem, jwks and issuer is required`,
		},
		"two keys": {
			Code: `await verify("", { secret, pem: "" })`,
			Err:  `TypeError: verify: secret and pem are mutually exclusive`,
		},
		"misspelt": {
			Code: `await verify("", { secret, audiance: "shop" })`,
			Err:  `TypeError: verify: unknown option audiance; did you mean audience?`,
		},
		"empty audience": {
			Code: `await verify("", { secret, audience: "" })`,
			Err:  `TypeError: verify: audience must be a non-empty string`,
		},
		"short": {
			Code: `await verify("", { secret: "short" })`,
			Err:  `TypeError: verify: secret: a secret for HS256 must have at least 32 bytes, not 5`,
		},
		"missing secret": {
			Code: `await verify("", { secret: null })`,
			Err:  `TypeError: verify: secret must be a string or bytes, not null`,
		},
		"not of this kind": {
			Code: `await verify("", { secret, algorithms: ["RS256"] })`,
			Err:  `TypeError: verify: algorithms: "RS256" does not match this key type, which supports HS256 or HS384`,
		},
		"no claims": {
			Code: `sign("ada", { secret, expiresIn })`, Err: `TypeError: sign: the claims must be an object`,
		},
		"public": {
			Code: `sign({}, { pem: "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----", expiresIn })`,
			Err:  `TypeError: sign: pem must have an unencrypted RSA, EC or Ed25519 private key in PEM`,
		},
	})
}
