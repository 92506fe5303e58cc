// goja's Date with another parser and another conversion of local times. It shares the prototype of the original.
// host.instant converts a wall clock reading to a time value, and host.wall does the reverse.
const { Original, parse, instant, wall } = host;
const { UTC, now, prototype } = Original;

const primitive = (value) => {
	if (value[Symbol.toPrimitive] != null) return value[Symbol.toPrimitive]("default");
	const result = value.valueOf?.() ?? value;
	return Object(result) === result ? String(value) : result;
};

function Date(value) {
	// In a plain call from a constructor, goja shows the new.target of that.
	if (new.target === undefined || !(this instanceof new.target)) return new Original().toString();
	if (arguments.length === 0) value = now();
	else if (arguments.length > 1) value = instant(UTC(...arguments));
	else if (typeof value === "object" && value !== null && !(value instanceof Original)) value = primitive(value);
	if (typeof value === "string") value = parse(value);
	return new.target === Date ? new Original(value) : Reflect.construct(Original, [value], new.target);
}

const setter = (name) => {
	const { getTime, setTime, ["setUTC" + name]: set } = prototype;
	return function (...args) {
		return setTime.call(this, instant(set.apply(new Original(wall(getTime.call(this))), args)));
	};
};

return { Date, setter };
