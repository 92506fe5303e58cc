// Package containers runs the manual's commands for docker build, docker run and Compose in a real engine, which
//
//	bash .ci/containers
//
// provides. Without it, the tests whose names begin with TestContainers are skipped. They use the manual's ports and
// names, so they cannot run in parallel.
package containers
