// Package deploy tests the files in deploy and packaging. Tests that need other programs or root have the
// build tag deploy, and
//
//	bash .ci/deploy
//	bash .ci/kubernetes    # the tests of the controller, whose names begin with TestKubernetes
//
// install those programs and run them. No container engine is needed: a pod's container is a process in its own
// namespaces, with a root directory that is made after the Dockerfile. The image itself and the Compose files are
// tested in tests/containers.
package deploy
