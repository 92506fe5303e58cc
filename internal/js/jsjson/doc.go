// Package jsjson converts between JSON and the values of a goja runtime. A hook usually reads a small part of a body,
// so the package parses only what the script reads, and copies the rest of the text to the output.
//
// [Codec.Parse] first validates the whole text and notes where its large arrays and objects are (scan.go, source.go).
// Each value then takes one of three forms, which look alike to scripts:
//
//   - A small value is an ordinary one (parse.go, string.go, number.go).
//   - A large array or object is a lazy value, whose entries are parsed on first access (lazy*.go). It may have any
//     size and any keys.
//   - An item of a lazy array is a record, which keeps its text and shares its keys with similar items (record*.go).
//     Rest and spread copy a record without parsing it. Its size and keys are limited, which makes it much cheaper.
//
// Array methods such as map and sort give their callback one cursor in place of an object for each record, if the
// compiler has found that the callback cannot tell (list.go, cursor.go). An object literal that it returns becomes a
// record too (row.go). structuredClone shares the text of what has not been parsed (clone.go).
//
// [Codec.Write] serializes all three forms (write*.go). digits.go preserves numbers that a float64 cannot hold, and
// wtf8.go lone surrogates. The engine's limits apply through [Host].
//
// The tests are in package js, because they need its compiler and limits.
package jsjson
