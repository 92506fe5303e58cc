// Package display formats values for the CLI. Its functions depend on no flag and no stream.
//
// encode.go produces JSON, YAML and module source. table.go lays out resources as tables, and members.go does so
// for other JSON, in the order of its members. readable.go formats durations, times, sizes and steps for people.
package display
