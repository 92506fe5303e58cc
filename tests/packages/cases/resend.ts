import { Resend } from "resend";

const resend = new Resend("re_key", { baseUrl: process.env.MOCKS + "/resend" });

export const test = async () => {
  const email = { from: "shop@example.com", to: "a@example.com", subject: "Hello", html: "<p>Hi</p>" };
  const { data } = await resend.emails.send(email);
  const [{ authorization, body }] = await (await fetch(process.env.MOCKS + "/received/resend")).json();
  return [[data, authorization, JSON.parse(body)], [{ id: "e1" }, "Bearer re_key", email]];
};
