// What a test sees of a gateway.
(function () {
	// withCertificate adds the option clientCertificate to a request, in the header that clientcert.go reads.
	const withCertificate = (request, { sans = [], ...given }) => {
		const names = ["subject", "subjectDN", "issuer", "serial", "fingerprint"];
		const strings = Object.entries(given).filter(([, value]) => value !== undefined);
		if (!Array.isArray(sans) || strings.some(([name, value]) => !names.includes(name) || typeof value !== "string")) {
			throw new TypeError(`fetch: clientCertificate takes the strings ${names.join(", ")}, and the array sans`);
		}
		if (!request.url.startsWith("https:")) {
			throw new TypeError("fetch: clientCertificate needs a URL that begins with https://");
		}
		const fields = new URLSearchParams([...strings, ...sans.map((name) => ["san", name])]);
		if (!fields.has("subject")) fields.set("subject", given.subjectDN ?? "");
		request.headers.set("Dgate-Test-Client-Certificate", fields.toString());
		return request;
	};

	const make = ({ open, send, connect, failure, apply, runScheduled, state, upstreams, fake, underWay }) => {
		// waited waits for what the gateway does. What goes wrong is thrown at the place where the test waits, but
		// for what the test itself has thrown in a fake upstream.
		const waited = async (what) => {
			const place = new Error("");
			underWay.add(place);
			const fail = ({ name, message }) => {
				Object.defineProperty(place, "name", { value: name === "Error" ? "" : name });
				place.message = message;
				throw place;
			};
			let result;
			let error;
			try {
				result = await what();
			} catch (e) {
				error = e;
			}
			underWay.delete(place);
			const failed = failure();
			if (failed?.own) throw failed.error;
			if (failed || error) fail(failed?.error ?? error);
			return result;
		};
		const socketEnd = (end) => ({
			send: end.send,
			receive: () => waited(end.receive),
			close: (code = 1000, reason = "") => end.close(code, reason),
			get closed() { return waited(end.closed); },
		});
		return {
			state,
			connect: (input, { headers, protocols = [] } = {}) => waited(async () => {
				await open();
				const url = new URL(input, "ws://localhost").href;
				const { client, upstream } = await connect(url, [...new Headers(headers)], [protocols].flat());
				return { client: socketEnd(client), upstream: socketEnd(upstream) };
			}),
			get upstreams() { return upstreams; },
			set upstreams(functions) {
				fake(functions);
				upstreams = functions;
			},
			apply: (resources) => waited(() => apply(resources)),
			runScheduled: (module) => waited(() => runScheduled(module)),
			fetch: (input, init) => waited(async () => {
				if (typeof input === "string" && !/^(\/|\s*https?:)/i.test(input)) {
					throw new TypeError(`fetch: invalid URL ${JSON.stringify(input)}: expected a path that begins with /, or a URL that begins with http:// or https://`);
				}
				await open();
				const url = typeof input === "string" && input.startsWith("/") ? "http://localhost" + input : input;
				const { clientCertificate, ...options } = { redirect: "manual", ...init };
				if (clientCertificate) return send(withCertificate(new Request(url, options), clientCertificate));
				return send(url, options);
			}),
		};
	};

	// call calls a fake upstream, which may be async.
	const call = (upstream, request, answered, failed) => void new Promise((resolve) => resolve(upstream(request))).then(answered).catch(failed);

	return { make, call };
})
