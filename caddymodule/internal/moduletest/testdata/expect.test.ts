import { describe, expect, test } from "dgate/test";

class Named extends Error {}
const fail = (message: string) => () => {
  throw new Named(message);
};
/** What an expectation that fails says. */
const said = (fn: () => void): string => {
  try {
    fn();
  } catch (error: any) {
    return error.message;
  }
  return "nothing";
};

test("what holds", async () => {
  expect(1).toBe(1);
  expect(NaN).toBe(NaN);
  expect({ a: [1, { b: 2 }], c: undefined }).toEqual({ a: [1, { b: 2 }] });
  expect(new Map([["a", 1]])).toEqual(new Map([["a", 1]]));
  expect({ a: 1, b: { c: 2, d: [3] } }).toMatchObject({ b: { d: [3] } });
  expect([{ a: 1, b: 2 }]).toMatchObject([{ a: 1 }]);
  expect("hello").toMatch(/l+/);
  expect("hello").toMatch("ell");
  expect([1, 2]).toContain(2);
  expect(new Set(["a"])).toContain("a");
  expect([{ a: 1 }]).toContainEqual({ a: 1 });
  expect("abc").toHaveLength(3);
  expect({ a: { b: [5] } }).toHaveProperty("a.b.0", 5);
  expect(fail("a mistake")).toThrow("mistake");
  expect(fail("a mistake")).toThrow(/^a/);
  expect(fail("a mistake")).toThrow(Named);
  expect(0.1 + 0.2).toBeCloseTo(0.3);
  await expect(Promise.resolve(1)).resolves.toBe(1);
  await expect(Promise.reject(new Named("no"))).rejects.toThrow("no");
  await expect(Promise.reject(new Named("no"))).rejects.toBeInstanceOf(Named);
});

test("what does not hold", async () => {
  expect({ a: 1, b: undefined }).not.toStrictEqual({ a: 1 });
  expect({ a: 1 }).not.toEqual({ a: 1, b: 2 });
  expect({ a: 1 }).not.toMatchObject({ a: 1, b: 2 });
  expect([1]).not.toMatchObject([1, 2]);
  expect(null).not.toMatchObject({ a: 1 });
  expect({ a: { b: [] } }).not.toHaveProperty("a.c");
  expect(() => {}).not.toThrow();
  expect(fail("a mistake")).not.toThrow(TypeError);
  expect(said(() => expect(1).toBe(2))).toBe("expected 1 to be 2");
  expect(said(() => expect(1).not.toBe(1))).toBe("expected 1 not to be 1");
  expect(said(() => expect(() => {}).toThrow())).toMatch("to throw");
  expect(said(() => expect(fail("a mistake")).toThrow("other"))).toMatch("which throws 'a mistake'");
  await expect(expect(Promise.resolve(1)).rejects.toBe(1)).rejects.toThrow("it resolves with 1");
  await expect(expect(Promise.reject(1)).resolves.toBe(1)).rejects.toThrow("it is rejected with 1");
  await expect(expect(Promise.resolve(1)).resolves.toBe(2)).rejects.toThrow(/to be 2$/);
});

test("objects are compared line by line", () => {
  expect(said(() => expect({ name: "ada", roles: ["admin"] }).toEqual({ name: "ada", roles: ["user"] }))).toMatch(
    "   name: 'ada',\n   roles: [\n-    'user',\n+    'admin',\n   ],\n",
  );
});

describe.skip("a group that is skipped", () => {
  test("failed to start a scheduled run", fail("it runs"));
});
