// WebSocket and its events, as in https://websockets.spec.whatwg.org.
(function (host) {
	const { Event, EventTarget, DOMException, call, connect } = host;
	const CONNECTING = 0, OPEN = 1, CLOSING = 2, CLOSED = 3;
	const NO_STATUS = 1005, ABNORMAL = 1006;

	class MessageEvent extends Event {
		#data;
		#origin;

		constructor(type, init) {
			super(...arguments);
			this.#data = init?.data ?? null;
			this.#origin = String(init?.origin ?? "");
		}

		get data() { return this.#data; }
		get origin() { return this.#origin; }
		get [Symbol.toStringTag]() { return "MessageEvent"; }
	}

	class CloseEvent extends Event {
		#code;
		#reason;
		#wasClean;

		constructor(type, init) {
			super(...arguments);
			this.#code = Number(init?.code ?? 0);
			this.#reason = String(init?.reason ?? "");
			this.#wasClean = !!init?.wasClean;
		}

		get code() { return this.#code; }
		get reason() { return this.#reason; }
		get wasClean() { return this.#wasClean; }
		get [Symbol.toStringTag]() { return "CloseEvent"; }
	}

	class ErrorEvent extends Event {
		#message;
		#error;

		constructor(type, init) {
			super(...arguments);
			this.#message = String(init?.message ?? "");
			this.#error = init?.error;
		}

		get message() { return this.#message; }
		get error() { return this.#error; }
		get [Symbol.toStringTag]() { return "ErrorEvent"; }
	}

	const syntaxError = (message) => new DOMException("WebSocket: " + message, "SyntaxError");

	function parseURL(text) {
		if (!URL.canParse(text)) throw syntaxError("expected an absolute URL such as wss://example.com/");
		const url = new URL(text.replace(/^\s*http(s?):/i, "ws$1:"));
		if (url.protocol !== "ws:" && url.protocol !== "wss:") throw syntaxError(`the URL's scheme must be ws or wss, got ${url.protocol.slice(0, -1)}`);
		if (url.href.includes("#")) throw syntaxError("the URL must not have a fragment");
		return url;
	}

	function parseOptions(init) {
		const plain = typeof init === "object" && init !== null && !(Symbol.iterator in init);
		const { protocols = [], headers, ...others } = plain ? init : { protocols: init ?? [] };
		for (const name in others) throw new TypeError(`WebSocket: unknown option ${name}, expected protocols or headers`);
		const list = typeof protocols === "object" ? Array.from(protocols, String) : [String(protocols)];
		if (!list.every((name) => /^[\w!#$%&'*+.^`|~-]+$/.test(name))) throw syntaxError("a subprotocol must be an HTTP token, without spaces or separators");
		if (new Set(list.map((name) => name.toLowerCase())).size < list.length) throw syntaxError("a subprotocol is listed twice");
		const fields = headers === undefined ? [] : [...new Headers(headers)];
		for (const [name] of fields) {
			if (/^(host|connection|upgrade|content-length|transfer-encoding|sec-websocket-.*)$/i.test(name)) {
				throw new TypeError(`WebSocket: the header ${name} is part of the handshake: remove it`);
			}
		}
		return [list, fields];
	}

	class WebSocket extends EventTarget {
		#url;
		#origin;
		#conn;
		#call = call();
		#state = CONNECTING;
		#protocol = "";
		#binaryType = "blob";
		onopen = null;
		onmessage = null;
		onerror = null;
		onclose = null;

		constructor(url, init) {
			super();
			({ href: this.#url, origin: this.#origin } = parseURL(String(url)));
			this.#conn = connect(this.#url, ...parseOptions(init));
			this.#run();
		}

		// #run dispatches all events of the connection.
		async #run() {
			let end, failure;
			try {
				const protocol = await this.#conn.opened;
				if (this.#state === CONNECTING) {
					this.#state = OPEN;
					this.#protocol = protocol;
					this.dispatchEvent(new Event("open"));
				}
				for (;;) {
					let data = await this.#conn.receive();
					if (Array.isArray(data)) {
						end = { code: data[0], reason: data[1], wasClean: true };
						break;
					}
					if (this.#state !== OPEN) continue;
					if (typeof data !== "string" && this.#binaryType === "blob") data = new Blob([data]);
					this.dispatchEvent(new MessageEvent("message", { data, origin: this.#origin }));
				}
			} catch (error) {
				this.#conn.abort();
				failure = error;
			}
			this.#state = CLOSED;
			if (!end) this.dispatchEvent(new ErrorEvent("error", { error: failure, message: failure?.message }));
			this.dispatchEvent(new CloseEvent("close", end ?? { code: ABNORMAL }));
		}

		get url() { return this.#url; }
		get protocol() { return this.#protocol; }
		get extensions() { return ""; }
		get readyState() { return this.#call === call() ? this.#state : CLOSED; }
		get bufferedAmount() { return this.#conn.buffered(); }
		get binaryType() { return this.#binaryType; }
		set binaryType(type) { if (type === "blob" || type === "arraybuffer") this.#binaryType = type; }
		get [Symbol.toStringTag]() { return "WebSocket"; }

		send(data) {
			if (arguments.length === 0) throw new TypeError("WebSocket.send: expected a message");
			const binary = typeof data === "object" && (data instanceof ArrayBuffer || ArrayBuffer.isView(data) || data instanceof Blob);
			if (!binary) data = `${data}`;
			if (this.#call !== call()) {
				throw new DOMException("WebSocket.send: the connection was closed when its hook ended: open one in each request", "InvalidStateError");
			}
			if (this.#state === CONNECTING) throw new DOMException("WebSocket.send: still connecting: wait for the open event", "InvalidStateError");
			if (this.#state === OPEN) this.#conn.send(data);
		}

		close(code, reason = "") {
			if (code !== undefined && (code = Math.round(code)) !== 1000 && !(code >= 3000 && code <= 4999)) {
				throw new DOMException(`WebSocket.close: the code must be 1000 or from 3000 to 4999, got ${code}`, "InvalidAccessError");
			}
			reason = String(reason);
			if (reason && new TextEncoder().encode(reason).length > 123) throw new DOMException("WebSocket.close: the reason is longer than 123 bytes", "SyntaxError");
			const state = this.readyState;
			if (state === CLOSING || state === CLOSED) return;
			this.#state = CLOSING;
			if (state === CONNECTING) this.#conn.abort();
			else this.#conn.close(code ?? (reason ? 1000 : NO_STATUS), reason);
		}
	}
	for (const [name, value] of Object.entries({ CONNECTING, OPEN, CLOSING, CLOSED })) {
		for (const target of [WebSocket, WebSocket.prototype]) Object.defineProperty(target, name, { value, enumerable: true });
	}

	return { WebSocket, MessageEvent, CloseEvent, ErrorEvent };
})
