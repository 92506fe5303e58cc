// rclone's S3 server and the AWS SDK. Signatures cover the method, the path, Host, Range and conditions.
import assert from "node:assert/strict";
import { GetObjectCommand, S3 } from "@aws-sdk/client-s3";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";
import { MiB, noise, run, same } from "./shared.js";

export const serve = ({ url, data }) =>
  run("rclone", "serve", "s3", data, "--addr", url.host, "--auth-key", "tester,password");

export async function use({ url, name: Bucket }) {
  const connect = (secretAccessKey) =>
    new S3({
      endpoint: url.origin,
      region: "us-east-1",
      credentials: { accessKeyId: "tester", secretAccessKey },
      forcePathStyle: true,
      maxAttempts: 1,
    });
  const status = (want) => (error) => error.$metadata.httpStatusCode === want;
  const s3 = connect("password");
  const get = async (input) => (await s3.getObject(input)).Body.transformToByteArray();
  await assert.rejects(connect("wrong").createBucket({ Bucket }), status(403));
  await s3.createBucket({ Bucket });

  for (const Key of ["a b+c", "é/ü", "100%", "a%2Fb", "a;b=c", "a?b#c", "x//y", "dots/./a", "dots/../b"]) {
    await s3.putObject({ Bucket, Key, Body: Key });
    same(Key, await get({ Bucket, Key }), Buffer.from(Key));
  }

  const object = { Bucket, Key: "large" };
  const content = noise(12 * MiB);
  const { UploadId } = await s3.createMultipartUpload(object);
  const Parts = [];
  for (const Body of [content.subarray(0, 6 * MiB), content.subarray(6 * MiB)]) {
    const PartNumber = Parts.length + 1;
    Parts.push({ PartNumber, ETag: (await s3.uploadPart({ ...object, UploadId, PartNumber, Body })).ETag });
  }
  await s3.completeMultipartUpload({ ...object, UploadId, MultipartUpload: { Parts } });

  const { ContentLength, ETag } = await s3.headObject(object);
  assert.equal(ContentLength, content.length);
  same("range", await get({ ...object, Range: `bytes=${MiB}-${2 * MiB - 1}` }), content.subarray(MiB, 2 * MiB));
  await assert.rejects(get({ ...object, IfNoneMatch: ETag }), status(304));
  const presigned = await fetch(await getSignedUrl(s3, new GetObjectCommand(object)));
  same("presigned", Buffer.from(await presigned.arrayBuffer()), content);
  await s3.deleteObject(object);
  console.log((await s3.listObjectsV2({ Bucket })).Contents.map((entry) => entry.Key).sort());
}
