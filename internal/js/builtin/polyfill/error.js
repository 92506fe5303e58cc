// goja keeps the stack of an error as a text, with the frames in lines of their own.
return {
	captureStackTrace(object, above) {
		if (Object(object) !== object) throw new TypeError("Invalid object passed to captureStackTrace");
		let frames = new Error().stack.split("\n").slice(2);
		if (frames[0]?.includes("(native)")) frames.shift(); // the function that has loaded this file
		if (typeof above === "function") {
			const at = frames.findIndex((line) => line.trim().startsWith("at " + above.name + " "));
			const named = frames.findIndex((line) => line.includes(" (")); // constructors have no name there
			frames = frames.slice(at < 0 ? Math.max(named, 0) : at + 1);
		}
		const value = [Error.prototype.toString.call(object), ...frames].join("\n");
		Object.defineProperty(object, "stack", { value, writable: true, configurable: true });
	},
};
