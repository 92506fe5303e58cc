import { neon, neonConfig, Pool } from "@neondatabase/serverless";

const mock = new URL(process.env.MOCKS + "/neon"), connectionString = `postgres://user:secret@${mock.host}/shop`;
neonConfig.fetchEndpoint = mock + "/sql";
neonConfig.wsProxy = () => mock.host + "/neon/postgres";
neonConfig.useSecureWebSocket = false;
neonConfig.pipelineConnect = false;

export const test = async () => {
  const overHTTP = await neon(connectionString)`select ${7}::int as n`;
  const [{ body }] = await (await fetch(process.env.MOCKS + "/received/neon")).json();
  const pool = new Pool({ connectionString });
  const overWebSocket = await pool.query("select 1");
  await pool.end();
  return [[overHTTP, JSON.parse(body), overWebSocket.rows], [[{ n: 7 }], { query: "select $1::int as n", params: ["7"] }, [{ query: "select 1" }]]];
};
