import { PostHog } from "posthog-node";

export const test = async () => {
  const posthog = new PostHog("phc_key", { host: process.env.MOCKS + "/posthog", fetchRetryCount: 0, featureFlagsRequestTimeoutMs: 20_000 });
  posthog.capture({ distinctId: "u1", event: "signed up", properties: { plan: "pro" } });
  const flag = await posthog.getFeatureFlag("beta", "u1", { sendFeatureFlagEvents: false });
  await posthog.shutdown();
  const received = await (await fetch(process.env.MOCKS + "/received/posthog")).json();
  const [event] = received.flatMap((r: any) => JSON.parse(r.body).batch ?? []);
  return [[flag, event.event, event.distinct_id, event.properties.plan], ["blue", "signed up", "u1", "pro"]];
};
