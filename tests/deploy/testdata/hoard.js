// Grows until the node is short of memory, and replaces the VM.
const kept = [];

export const requestHandler = () => {
  kept.push(new Uint8Array(8 * 1024 * 1024));
  return new Response("kept");
};
