import { createHash } from "dgate/crypto";
import { addDocument, getDocument } from "dgate/state";

export const requestHandler: DGate.RequestHandler = async (ctx) => {
  const request = ctx.request();

  if (request.method === "POST") {
    const url = request.query.get("url") ?? "";
    const id = createHash("sha256").update(url).digest("base64rawurl").slice(0, 8);
    try {
      await addDocument({ collection: "links", id, data: { url } });
    } catch (error: any) {
      // Other errors are not the client's fault. Uncaught, a lost leader gets 503.
      if (error.code !== "validation_failed") throw error;
      return Response.json({ error: error.message }, { status: 400 });
    }
    return Response.json({ id }, { status: 201 });
  }

  const link = await getDocument(ctx.pathParam("id"), "links");
  if (!link) {
    return Response.json({ error: "no such link" }, { status: 404 });
  }
  return Response.redirect(link.data.url, 307);
};
