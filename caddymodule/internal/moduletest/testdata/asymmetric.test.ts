import { expect, test } from "dgate/test";

class User {
  constructor(public id: unknown) {}
}

// Each row has a matcher, a value that it accepts and one that it rejects.
test.each<[unknown, unknown, unknown]>([
  [expect.any(Number), 0, "0"],
  [expect.any(String), "", null],
  [expect.any(BigInt), 1n, 1],
  [expect.any(Function), () => {}, {}],
  [expect.any(Object), Object.create(null), null],
  [expect.any(Array), [], {}],
  [expect.any(User), new User(1), { id: 1 }],
  [expect.anything(), false, undefined],
  [expect.anything(), 0, null],
  [expect.objectContaining({ a: expect.any(Number) }), { a: 1, b: 2 }, { a: "1" }],
  [expect.objectContaining({ a: { b: 1 } }), { a: { b: 1 }, c: 2 }, { a: { b: 1, c: 2 } }],
  [expect.objectContaining({ a: undefined }), { a: undefined }, {}],
  [expect.objectContaining({ status: 404 }), new Response("", { status: 404 }), new Response("")],
  [expect.objectContaining({}), {}, "text"],
  [expect.arrayContaining([2, { a: expect.anything() }]), [{ a: 1 }, 3, 2], [2, {}]],
  [expect.stringContaining("a."), "ba.", "bab"],
  [expect.stringMatching("^a."), "ab", "ba."],
  [expect.stringMatching(/a/g), "a", ["a"]],
  [expect.not.objectContaining({ a: 1 }), { a: 2 }, { a: 1, b: 2 }],
  [expect.not.arrayContaining([1]), [2], [2, 1]],
  [expect.not.stringContaining("a"), "b", "ba"],
  [expect.not.stringMatching(/a/), 1, "a"],
])("matcher %# works in every position", (matcher, good, bad) => {
  const positions: ((v: unknown) => unknown)[] = [
    (v) => v, (v) => [1, v], (v) => ({ a: { b: v } }), (v) => new Map([["k", v]]), (v) => new Set([v, "k"].reverse()), (v) => new User(v),
  ];
  for (const at of positions) {
    for (const [value, assert] of [[good, expect], [bad, (v: unknown) => expect(v).not]] as const) {
      assert(at(value)).toEqual(at(matcher));
      assert(at(value)).toStrictEqual(at(matcher));
      assert({ x: at(value), y: 1 }).toMatchObject({ x: at(matcher) });
      assert([at(value)]).toContainEqual(at(matcher));
      assert({ x: at(value) }).toHaveProperty("x", at(matcher));
    }
  }
});

test("a matcher does not hide other differences", () => {
  expect({ a: 1, b: 2 }).not.toEqual({ a: expect.any(Number) });
  expect({}).not.toEqual({ a: expect.anything() });
  expect([1, 2]).not.toEqual([expect.any(Number)]);
  expect({ id: 1 }).not.toStrictEqual(new User(expect.any(Number)));
});

test("cycles, errors and promises", async () => {
  const cycle = (id: unknown) => {
    const node: any = { id };
    return Object.assign(node, { self: node });
  };
  expect(cycle(1)).toEqual(cycle(expect.any(Number)));
  expect(cycle("1")).not.toEqual(cycle(expect.any(Number)));
  const failed = Promise.reject(Object.assign(new Error("no"), { code: 7 }));
  await expect(failed).rejects.toThrow(expect.objectContaining({ code: 7, message: "no" }));
  await expect(failed).rejects.not.toThrow(expect.objectContaining({ code: 8 }));
});

test("the message names matchers, and its diff has only those that failed", () => {
  const compare = () => expect({ id: 1, name: 2 }).toEqual({ id: expect.any(Number), name: expect.stringContaining("a") });
  expect(compare).toThrow("to equal { id: Any<Number>, name: stringContaining('a') }");
  expect(compare).toThrow("   id: 1,\n-  name: stringContaining('a'),\n+  name: 2,");
});

test.each(["any", "objectContaining", "arrayContaining", "stringContaining", "stringMatching"] as const)("%s rejects a number", (name) => {
  expect(() => expect[name](1 as never)).toThrow(`expect.${name}: expected`);
});
