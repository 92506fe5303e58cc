import { createClient } from "@supabase/supabase-js";

export const test = async () => {
  const supabase = createClient(process.env.MOCKS + "/supabase", "anon", { auth: { persistSession: false, autoRefreshToken: false } });
  const { data: { user } } = await supabase.auth.signInWithPassword({ email: "a@example.com", password: "secret" });
  const { data: rows } = await supabase.from("todos").select("id,title").eq("id", 1);
  const broadcast = await new Promise((done, fail) =>
    supabase.channel("room").on("broadcast", { event: "hello" }, (m) => done(m.payload)).subscribe((_, error) => error && fail(error)));
  const [, query] = await (await fetch(process.env.MOCKS + "/received/supabase")).json();
  return [
    [user?.id, rows, query.url, query.authorization, broadcast],
    ["u1", [{ id: 1, title: "tea" }], "/supabase/rest/v1/todos?select=id%2Ctitle&id=eq.1", "Bearer jwt", { n: 1 }],
  ];
};
