// Package tests checks which packages may import which, and how DGate is installed. The end-to-end tests are below it,
// in one package for each subject; CONTRIBUTING.md lists them. They share the packages harness and fixture.
package tests
