/** A message from a WebSocket. */
interface MessageEvent<T = any> extends Event {
	/** A string, or what the socket's binaryType selects. */
	readonly data: T;
	readonly origin: string;
}
declare var MessageEvent: { readonly prototype: MessageEvent; new <T = any>(type: string, init?: { data?: T; origin?: string }): MessageEvent<T> };

/** The end of a WebSocket connection. */
interface CloseEvent extends Event {
	/** The peer's status code, or 1006 if the connection failed. */
	readonly code: number;
	readonly reason: string;
	readonly wasClean: boolean;
}
declare var CloseEvent: { readonly prototype: CloseEvent; new (type: string, init?: { code?: number; reason?: string; wasClean?: boolean }): CloseEvent };

/** Why a WebSocket connection failed. */
interface ErrorEvent extends Event {
	readonly message: string;
	readonly error: any;
}
declare var ErrorEvent: { readonly prototype: ErrorEvent; new (type: string, init?: { message?: string; error?: unknown }): ErrorEvent };

interface WebSocketEventMap {
	open: Event;
	message: MessageEvent;
	error: ErrorEvent;
	close: CloseEvent;
}

/** A WebSocket client. The limits of fetch apply, and the connection is closed when the hook ends. */
interface WebSocket extends EventTarget {
	readonly url: string;
	/** The subprotocol that the server has selected. */
	readonly protocol: string;
	readonly extensions: string;
	readonly readyState: number;
	/** Bytes that are not yet sent. At most the body limit. */
	readonly bufferedAmount: number;
	/** How binary messages arrive. Default: "blob". */
	binaryType: "blob" | "arraybuffer";
	onopen: ((event: Event) => void) | null;
	onmessage: ((event: MessageEvent) => void) | null;
	onerror: ((event: ErrorEvent) => void) | null;
	onclose: ((event: CloseEvent) => void) | null;
	addEventListener<K extends keyof WebSocketEventMap>(type: K, listener: (event: WebSocketEventMap[K]) => void, options?: boolean | { once?: boolean; signal?: AbortSignal }): void;
	addEventListener(type: string, listener: EventListener | null, options?: boolean | { once?: boolean; capture?: boolean; passive?: boolean; signal?: AbortSignal }): void;
	removeEventListener<K extends keyof WebSocketEventMap>(type: K, listener: (event: WebSocketEventMap[K]) => void): void;
	removeEventListener(type: string, listener: EventListener | null): void;
	/** Queues a message. Throws before the open event, and if too much is unsent. */
	send(data: string | ArrayBuffer | ArrayBufferView | Blob): void;
	/** Closes after the queued messages. The code is 1000, or from 3000 to 4999. */
	close(code?: number, reason?: string): void;
	readonly CONNECTING: 0;
	readonly OPEN: 1;
	readonly CLOSING: 2;
	readonly CLOSED: 3;
}
declare var WebSocket: {
	readonly prototype: WebSocket;
	new (url: string | URL, protocols?: string | string[] | { protocols?: string | string[]; headers?: HeadersInit }): WebSocket;
	readonly CONNECTING: 0;
	readonly OPEN: 1;
	readonly CLOSING: 2;
	readonly CLOSED: 3;
};
