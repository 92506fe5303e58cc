// The tus server and client. An upload resumes at the offset that HEAD reports.
import assert from "node:assert/strict";
import { FileStore } from "@tus/file-store";
import { Server } from "@tus/server";
import { Upload } from "tus-js-client";
import { MiB, noise, same } from "./shared.js";

export const serve = ({ url, data }) =>
  new Server({ path: "/files", datastore: new FileStore({ directory: data }) }).listen(url.port, url.hostname);

export async function use({ url }) {
  const content = noise(12 * MiB);
  const options = { endpoint: `${url.origin}/files`, chunkSize: 4 * MiB, retryDelays: null };
  const uploadUrl = await new Promise((resolve, onError) => {
    const onChunkComplete = () => upload.abort().then(() => resolve(upload.url));
    const upload = new Upload(content, { ...options, onError, onChunkComplete });
    upload.start();
  });
  assert.equal(new URL(uploadUrl).origin, url.origin);

  const offsets = [];
  await new Promise((onSuccess, onError) => {
    const onChunkComplete = (size, offset) => offsets.push(offset);
    new Upload(content, { ...options, uploadUrl, onSuccess, onError, onChunkComplete }).start();
  });
  assert.deepEqual(offsets, [8 * MiB, 12 * MiB]);
  same("resumed", Buffer.from(await (await fetch(uploadUrl)).arrayBuffer()), content);
}
