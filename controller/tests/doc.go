// Package tests lets a real DGate judge the translation. Objects come from memory instead of an API server, and
// DGATE_CADDY names the Caddy to start. The tests with Kubernetes are in tests/deploy of the gateway's module.
package tests
