// Package apps runs real applications and their own clients through a new project. Each test needs programs that a step
// of .ci/run installs, so they have the build tag apps: otherwise "go test ./..." would link Caddy only to skip them.
package apps
