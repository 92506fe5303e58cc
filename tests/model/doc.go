// Package model tests access control against a model. It generates namespaces, routes, chains, changes and
// requests, runs them through a real Caddy process, and compares what happens with a small model that shares no
// code with the gateway. Each request is also repeated without the cache steps, and must get the same response.
//
// TestUpstreamModel needs no model of how requests are spelled. It puts nginx, Express and net/http behind the gateway,
// and judges by the page that they have served.
//
// The files release*_test.go take the previous release as the model: both get the same input, and must do the same.
// .ci/compat runs them.
//
// The default run is seeded. The long form draws new seeds, and prints them:
//
//	bash .ci/models tests/model
package model
