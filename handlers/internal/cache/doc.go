// Package cache implements the policy cache: a shared HTTP cache (RFC 9111) in memory.
//
// # Admission
//
// A hit skips everything behind the cache: later steps, hooks and the upstream. So a response may be stored only if it
// is right for every request with the same key, and none of the skipped code could have rejected such a request. The
// key has the URL, the route and its revision, the canary, and the user as far as earlier steps have identified one. A
// response must pass four stages to be stored. If it fails one, its own client still gets it.
//
//  1. The request ([Cache.ServeHTTP]). Only GET and HEAD are looked up, and not if they have a body, Upgrade, If-Match
//     or If-Unmodified-Since, or if a hit would skip a guard of the route or a rule of the site. A miss becomes a
//     fetch, which forwards the request and acts as its response writer.
//  2. What has happened behind the cache (fetch.newEntryIfStorable), checked when the response header arrives. Nothing
//     is stored for HEAD, or if later code has checked the client, identified a user, put the request into a canary or
//     set a request header that Vary names. If earlier code has examined the client without naming a user, different
//     users may have the same key, and the response must say public or s-maxage.
//  3. The response header (Cache.newEntry). It rules out storing with no-store, private, Set-Cookie, Vary: *, trailers,
//     a stream, or a status that concerns only this request, such as 206, 401 or 429. If the request has Authorization,
//     the response needs public, s-maxage or must-revalidate. It also needs a lifetime: s-maxage, max-age or Expires,
//     in this order, or no-cache, which is a lifetime of zero. Failing that, the option ttl provides one, but only for
//     200, 203, 204, 300, 301 and 308, and such an entry is neither made from nor served to a request with a cookie. A
//     valid CDN-Cache-Control takes the place of Cache-Control and Expires.
//  4. The body (fetch.finish), which streams to the client while it is collected. It must end without an error, match
//     its Content-Length and fit into max_body. Finally, cacheStore.put drops the entry if its URL was invalidated, or
//     anything was purged, after the request was forwarded. Cache-Status was sent before this stage, so it may say
//     "stored" for a response that fails here.
//
// The fetch owns its entry until the last stage. Then the entry belongs to the store and never changes, so hits can
// share it. The store may evict it at any time to stay within its size.
//
// With share_public, a public response to an authenticated user is stored under a key that all such users have in
// common. A lookup tries that key first, and then the user's own.
//
// A response to a request with a cookie or a credential is personal, unless it says public or s-maxage, or is a
// stylesheet, a script or a font. It is stored under a key that also has a hash of those headers. A lookup tries that
// key only if the common one has no fresh response, so such requests also get what anonymous clients have fetched.
//
// Concurrent misses for one key form a flight: one request fetches, and the others wait for its entry. If there is
// none, each is forwarded by itself. To spare later requests that useless wait, the key then has no flights for two
// minutes, or until a fresh response is stored. A 5xx status or a body that breaks off does not have this effect.
// If the header shows that a response is personal, the requests with other credentials stop waiting at once, and for
// two minutes each set of credentials has flights of its own.
//
// If a flight makes no progress for max_wait, one waiting request fetches too, and the patience doubles. The first
// entry serves all, and cancels the fetches that have sent their clients nothing yet. For a minute, a failed fetch does
// not end the flight while another one runs.
//
// # Example
//
// With ttl: 1m, three anonymous clients send GET /prices at once. The first fetches and two wait. The upstream responds
// with 200, 2 KiB and no Cache-Control, so ttl applies: the entry is stored, and the two get it as hits. Ten seconds
// later, a client sends the same request with "Cookie: cart=7". The upstream never said that the page is the same for
// everyone, so this is a miss, and its response is not stored. The entry goes on serving clients without cookies for
// the remaining 50 seconds. With "Cache-Control: max-age=60", it would have served all four.
//
// # Files
//
//   - cache.go: the options, and the default sizes
//   - serve.go: whether a request is a hit, a miss or bypasses the cache, and revalidating in the background
//   - key.go: which requests share a response
//   - personal.go: keeping apart the responses to requests with cookies or credentials
//   - site.go: bypassing the cache where a hit would skip a rule of the site
//   - fetch.go: forwarding a miss or a revalidation, and collecting the body up to max_body
//   - relay.go: sending that body to a slow client. headers.go: keeping the headers of earlier steps out of an entry
//   - flight.go: collapsing concurrent misses into one request. wait.go: waiting for it, and the limits of that
//   - pace.go: when a flight fetches again. withhold.go: serving the client of one fetch with the entry of another
//   - admission.go: whether a response is safe for other clients (stage 2), and when stale-if-error applies
//   - rules.go: which statuses and headers may be stored (stage 3), the lifetime, ttl, stale windows, and updates by a
//     304
//   - directives.go: parsing Cache-Control and CDN-Cache-Control
//   - entry.go: serving a stored response, with conditional and range requests, matching its Vary, and its tags
//   - store.go: eviction, the limit on variants, and pausing flights. index.go: finding entries by URL
//   - invalidate.go: removing entries after a POST or the like. purge.go: PURGE, also on other nodes
package cache
