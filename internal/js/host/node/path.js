// The module "path", for paths with slashes.
(function () {
	// clean takes "." and ".." out of a path.
	const clean = (path, absolute) => {
		const parts = [];
		for (const part of path.split("/")) {
			if (part === "" || part === ".") continue;
			if (part !== ".." || parts.at(-1) === ".." || (parts.length === 0 && !absolute)) parts.push(part);
			else parts.pop();
		}
		return parts.join("/");
	};
	const text = (path) => {
		if (typeof path !== "string") throw new TypeError(`path: expected a string, got ${path === null ? "null" : typeof path}`);
		return path;
	};
	const trim = (path) => (/^\/+$/.test(path) ? "/" : path.replace(/\/+$/, ""));

	const path = {
		sep: "/",
		delimiter: ":",
		isAbsolute: (p) => text(p).startsWith("/"),
		normalize(p) {
			const absolute = path.isAbsolute(p);
			const rest = clean(p, absolute);
			if (!rest) return absolute ? "/" : p.endsWith("/") ? "./" : ".";
			return (absolute ? "/" : "") + rest + (p.endsWith("/") ? "/" : "");
		},
		join: (...parts) => path.normalize(parts.map(text).filter(Boolean).join("/") || "."),
		resolve(...parts) {
			let all = "";
			for (const part of parts.map(text).reverse()) {
				if (part) all = all ? `${part}/${all}` : part;
				if (part.startsWith("/")) break;
			}
			return `/${clean(all, true)}`; // there is no working directory but the root
		},
		relative(from, to) {
			const [a, b] = [from, to].map((p) => path.resolve(p).split("/").filter(Boolean));
			let same = 0;
			while (same < a.length && a[same] === b[same]) same++;
			return [...a.slice(same).map(() => ".."), ...b.slice(same)].join("/");
		},
		dirname(p) {
			const at = trim(text(p)).lastIndexOf("/");
			return at < 0 ? "." : trim(p.slice(0, at) || "/");
		},
		basename(p, suffix = "") {
			const name = trim(text(p)).split("/").at(-1);
			return suffix && name !== suffix && name.endsWith(suffix) ? name.slice(0, -suffix.length) : name;
		},
		extname(p) {
			const name = path.basename(p);
			const at = name.lastIndexOf(".");
			return at < 1 || name === ".." ? "" : name.slice(at);
		},
		parse(p) {
			const base = path.basename(p);
			const ext = path.extname(p);
			const root = path.isAbsolute(p) ? "/" : "";
			const dir = trim(p).includes("/") ? path.dirname(p) : "";
			return { root, dir, base, ext, name: ext ? base.slice(0, -ext.length) : base };
		},
		format({ root = "", dir = root, name = "", ext = "", base = name + (ext && !ext.startsWith(".") ? "." : "") + ext }) {
			return dir ? (dir === root ? dir + base : `${dir}/${base}`) : base;
		},
	};
	path.posix = path;
	return path;
})
