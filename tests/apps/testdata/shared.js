import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";

export const MiB = 1 << 20;

// Runs a program and returns its output. Throws if it fails.
export const run = (program, ...args) =>
  execFileSync(program, args, { maxBuffer: 64 * MiB, stdio: ["ignore", "pipe", "inherit"] });

// Returns bytes that do not compress, and are the same in every run.
export const noise = (size) => createHash("shake128", { outputLength: size }).digest();

// Compares large buffers without printing them.
export function same(what, got, want) {
  assert.ok(want.equals(got), `${what}: got ${got.length} bytes that differ from the expected ${want.length}`);
  console.log(what, got.length);
}
