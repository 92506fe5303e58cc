// Package deploy tests the files in deploy and packaging. Tests that need other programs or root have the
// build tag deploy, and
//
//	bash .ci/deploy
//
// installs those programs and runs them. No container engine is needed: a container is a process in its own
// namespaces, with a root directory that is made after the Dockerfile.
package deploy
