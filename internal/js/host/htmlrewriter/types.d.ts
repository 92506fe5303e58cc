/** Rewrites HTML as it streams, as in Cloudflare Workers. Untouched markup is kept byte for byte. */
declare class HTMLRewriter {
	/** Adds handlers for the elements that match a CSS selector, and for the text and comments inside them. */
	on(selector: string, handlers: HTMLRewriterElementContentHandlers): this;
	/** Adds handlers for the whole document. */
	onDocument(handlers: HTMLRewriterDocumentContentHandlers): this;
	/** The handlers run while the body of the result is read. */
	transform(response: Response): Response;
	/**
	 * Reads the whole upstream body first. Return the result from responseModifier.
	 * For a WebSocket, or a type that the module's export `bodies` omits, the result is `upstream` itself.
	 */
	transform(upstream: DGate.Upstream): Promise<Response>;
}
interface HTMLRewriterElementContentHandlers {
	element?(element: HTMLRewriter.Element): unknown;
	comments?(comment: HTMLRewriter.Comment): unknown;
	text?(text: HTMLRewriter.Text): unknown;
}
interface HTMLRewriterDocumentContentHandlers {
	doctype?(doctype: HTMLRewriter.Doctype): unknown;
	comments?(comment: HTMLRewriter.Comment): unknown;
	text?(text: HTMLRewriter.Text): unknown;
	end?(end: HTMLRewriter.DocumentEnd): unknown;
}
/** What handlers get. Each object is valid until its handler returns or its promise settles. */
declare namespace HTMLRewriter {
	type Content = string | Response | ReadableStream;
	/** Content is escaped unless html is true. */
	interface ContentOptions { html?: boolean }
	interface Part {
		before(content: Content, options?: ContentOptions): this;
		after(content: Content, options?: ContentOptions): this;
		remove(): this;
	}
	interface Node extends Part {
		readonly removed: boolean;
		replace(content: Content, options?: ContentOptions): this;
	}
	interface Element extends Node {
		/** In lower case. */
		tagName: string;
		readonly namespaceURI: string;
		readonly attributes: IterableIterator<[name: string, value: string]>;
		readonly selfClosing: boolean;
		/** False for void elements, such as img. */
		readonly canHaveContent: boolean;
		/** The value as written: character references are not decoded. */
		getAttribute(name: string): string | null;
		hasAttribute(name: string): boolean;
		/** Only quotation marks are escaped. */
		setAttribute(name: string, value: string): this;
		removeAttribute(name: string): this;
		prepend(content: Content, options?: ContentOptions): this;
		append(content: Content, options?: ContentOptions): this;
		setInnerContent(content: Content, options?: ContentOptions): this;
		removeAndKeepContent(): this;
		/** Throws for a void element. */
		onEndTag(handler: (tag: EndTag) => unknown): void;
	}
	interface EndTag extends Part { name: string }
	interface Text extends Node {
		/** As written: character references are not decoded. */
		readonly text: string;
		/** True for the empty chunk that follows each text node. */
		readonly lastInTextNode: boolean;
	}
	interface Comment extends Node { text: string }
	interface Doctype { readonly name: string | null; readonly publicId: string | null; readonly systemId: string | null }
	interface DocumentEnd { append(content: Content, options?: ContentOptions): this }
}
