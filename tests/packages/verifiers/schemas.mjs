import * as Schema from "effect/Schema";
import { XMLValidator } from "fast-xml-parser";
import { buildSchema, parse, validate } from "graphql";
import Joi from "joi";
import semver from "semver";
import * as superstruct from "superstruct";
import * as uuid from "uuid";
import * as valibot from "valibot";
import validator from "validator";
import * as yup from "yup";
import { z } from "zod";

// In each list, only the first value is valid.
const emails = ["ada@example.com", "ada", "ada@example.com\n", "a b@example.com", "a@b@example.com", null];
const integers = [1, 1.5, "1", NaN, Infinity, null];
const validators = {
  effect: [integers, Schema.is(Schema.Int)],
  "fast-xml-parser": [["<a/>", "<a>", "<a></b>", "<a b=1/>"], (v) => XMLValidator.validate(v) === true],
  graphql: [["{ a }", "{ b }", "{ a { b } }", "{"], (v) => validate(buildSchema("type Query { a: Int }"), parse(v)).length === 0],
  joi: [emails, (v) => Joi.attempt(v, Joi.string().email({ tlds: false }))],
  semver: [["1.2.3", "2.0.0", "1.3.0-rc.1", "01.2.3"], (v) => semver.satisfies(v, "^1.0.0")],
  superstruct: [integers, (v) => superstruct.is(v, superstruct.integer())],
  uuid: [[uuid.NIL, uuid.NIL + "\n", uuid.NIL.slice(1)], uuid.validate],
  valibot: [emails, (v) => valibot.parse(valibot.pipe(valibot.string(), valibot.email()), v)],
  validator: [emails, (v) => validator.isEmail(v)],
  yup: [emails, (v) => yup.string().email().isValid(v)],
  zod: [emails, (v) => z.email().parse(v)],
};

export const checks = () =>
  Object.fromEntries(
    Object.entries(validators).flatMap(([name, [values, check]]) => values.map((v, i) => [`${name} ${i || "good"}`, () => check(v)])),
  );
