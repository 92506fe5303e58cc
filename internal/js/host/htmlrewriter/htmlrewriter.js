// HTMLRewriter: connects the streams, and awaits what handlers return. The host parses and calls the handlers.
(function (host) {
	// These describe the original body.
	const stale = ["Content-Length", "Content-Encoding", "ETag", "Last-Modified", "Accept-Ranges", "Content-MD5", "Digest", "Content-Digest", "Repr-Digest"];

	// Passes inserted content to fill as a string. Returns a promise if it has to be read first.
	function read(content, fill) {
		if (content instanceof ReadableStream) content = new Response(content);
		if (content instanceof Response) return content.text().then(fill);
		if (typeof content.then === "function") throw new TypeError("HTMLRewriter: the content is a promise: await it in the handler");
		fill(`${content}`);
	}

	function rewrite(session, reader) {
		return new ReadableStream({
			async pull(controller) {
				try {
					for (;;) {
						const pause = host.run(session);
						if (typeof pause === "object") {
							await pause;
							continue;
						}
						const output = host.take(session);
						if (output) controller.enqueue(output);
						if (pause === "done") return controller.close();
						if (output) return;
						const { value, done } = await reader.read();
						if (done) host.close(session);
						else host.write(session, value);
					}
				} catch (error) {
					reader.cancel(error).catch(() => {});
					throw error;
				}
			},
			cancel: (reason) => reader.cancel(reason),
		}, { highWaterMark: 0 });
	}

	class HTMLRewriter {
		#elements = [];
		#document = [];

		on(selector, handlers) {
			this.#elements.push(host.rule(handlers, `${selector}`));
			return this;
		}

		onDocument(handlers) {
			this.#document.push(host.rule(handlers));
			return this;
		}

		transform(response) {
			if (!(response instanceof Response)) {
				if (typeof response?.readBody !== "function" || response.statusCode === undefined) {
					throw new TypeError("HTMLRewriter.transform: expected a Response, or the upstream of a responseModifier");
				}
				return this.#upstream(response);
			}
			const { status, statusText, body } = response;
			const headers = new Headers(response.headers);
			const coding = headers.get("Content-Encoding");
			if (response.type === "error") throw new TypeError("HTMLRewriter.transform: the response is a Response.error()");
			if (status === 206) throw new TypeError("HTMLRewriter.transform: a partial response cannot be rewritten: remove the Range header from the request");
			if (body && coding && coding.toLowerCase() !== "identity") {
				throw new TypeError(`HTMLRewriter.transform: the response has Content-Encoding ${coding}: decompress the body and remove the header`);
			}
			if (response.bodyUsed) throw new TypeError("HTMLRewriter.transform: the body has already been read");
			for (const name of stale) headers.delete(name);
			const rules = [...this.#elements, ...this.#document];
			return new Response(body && rewrite(host.open(rules, headers.get("Content-Type"), read), body.getReader()), { status, statusText, headers });
		}

		// The hook has to wait for the body: it is not delivered to a hook that has returned.
		async #upstream(upstream) {
			const status = upstream.statusCode;
			if (status === 101) return upstream;
			let body;
			try {
				body = status === 204 || status === 205 || status === 304 ? null : await upstream.readBody();
			} catch (error) {
				// The module's export bodies does not list this type, so the response passes unchanged.
				if (error?.code === "ERR_UNDECLARED_BODY") return upstream;
				throw error;
			}
			const headers = new Headers(upstream.headers);
			headers.delete("Content-Encoding");
			return this.transform(new Response(body, { status, headers }));
		}

		get [Symbol.toStringTag]() { return "HTMLRewriter"; }
	}

	return { HTMLRewriter };
})
