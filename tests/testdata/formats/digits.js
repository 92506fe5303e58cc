// This pattern is valid only in Go. Releases up to 0.12.0 store it, and repair it when they compile the module.
const digits = /^[0-9\p{Hyphen}]+$/u;

export const requestHandler = () => Response.json({ matches: digits.test("4-2") });
