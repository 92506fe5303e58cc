// The script of a page that calls the server of tests/grpctest with real gRPC-Web clients.
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { StringValueSchema } from "@bufbuild/protobuf/wkt";
import { ConnectError, createClient } from "@connectrpc/connect";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { GrpcWebClientBase, MethodDescriptor } from "grpc-web";

const typeName = "shop.Orders";

const describeError = (code, reason) => (reason ? `error ${code}: ${reason}` : `error ${code}`);

function callWithGoogle(format, baseUrl, name, value, events) {
  const descriptor = new MethodDescriptor(
    name,
    "server_streaming",
    Object,
    Object,
    (message) => toBinary(StringValueSchema, create(StringValueSchema, message)),
    (bytes) => fromBinary(StringValueSchema, bytes),
  );
  const client = new GrpcWebClientBase({ format });
  const stream = client.serverStreaming(`${baseUrl}/${typeName}/${name}`, { value }, {}, descriptor);

  return new Promise((resolve) => {
    stream.on("data", (message) => {
      events.push(message.value === value ? "echo" : "another message");
      if (name === "Hold") {
        resolve("left");
        stream.cancel();
      }
    });
    stream.on("error", (error) => resolve(describeError(error.code, error.metadata?.["x-reason"])));
    stream.on("status", (status) => resolve(`cost ${status.metadata["x-cost"]}`));
    stream.on("end", () => resolve("no status"));
  });
}

async function callWithConnect(baseUrl, name, value, events) {
  const method = {
    name,
    localName: "call",
    parent: { typeName },
    methodKind: "server_streaming",
    input: StringValueSchema,
    output: StringValueSchema,
  };
  const client = createClient({ methods: [method] }, createGrpcWebTransport({ baseUrl }));
  const controller = new AbortController();
  let cost;
  const onTrailer = (trailers) => {
    cost = trailers.get("x-cost");
  };

  try {
    for await (const message of client.call({ value }, { signal: controller.signal, onTrailer })) {
      events.push(message.value === value ? "echo" : "another message");
      if (name === "Hold") {
        controller.abort();
        return "left";
      }
    }
    return `cost ${cost}`;
  } catch (error) {
    const { code, metadata } = ConnectError.from(error);
    return describeError(code, metadata.get("x-reason"));
  }
}

// call sends a message of some size, and lists what the client reports.
globalThis.call = async (client, baseUrl, name, size) => {
  const value = "x".repeat(size);
  const events = [];
  const end =
    client === "connect"
      ? await callWithConnect(baseUrl, name, value, events)
      : await callWithGoogle(client, baseUrl, name, value, events);
  return [...events, end].join(", ");
};
